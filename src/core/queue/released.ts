import { assert } from "../kernel/assert.ts";
import { ChurnMap } from "../kernel/churn.ts";
import { Heap, type HeapElement } from "../kernel/heap.ts";
import type { Message } from "./records.ts";

/** A message's element in a second heap. */
interface Turn extends HeapElement {
  readonly message: Message;
  /** The count of deliveries when it began to wait. */
  readonly since: number;
}

/** The deliverable messages of one priority that SQS receivers have released (rule U10). */
export class ReleasedMessages {
  /** Counts the deliveries of this priority. It differs between replicas, so only differences have a meaning. */
  deliveries = 0;
  private readonly byPlace = new Heap<Turn>((a, b) => a.message.place < b.message.place);
  /** Retention and the queue's age need the oldest message, wherever its place is. */
  private readonly byAge = new Heap<Message>((a, b) => a.number < b.number);
  private readonly turns = new ChurnMap<number, Turn>();

  get size(): number {
    return this.turns.size;
  }

  get next(): Message | undefined {
    return this.byPlace.peek()?.message;
  }

  get oldest(): Message | undefined {
    return this.byAge.peek();
  }

  /** In unspecified order. */
  values(): Iterable<Message> {
    return this.byAge.values();
  }

  get(number: number): Message | undefined {
    return this.turns.get(number)?.message;
  }

  /** How many other messages were delivered while this one has waited. */
  waitOf({ number }: Message): number {
    return this.deliveries - (this.turns.get(number)?.since ?? this.deliveries);
  }

  push(message: Message, wait: number): void {
    const turn = { message, since: this.deliveries - wait, heapIndex: -1 };
    this.turns.set(message.number, turn);
    this.byPlace.push(turn);
    this.byAge.push(message);
  }

  remove(message: Message): void {
    const turn = this.turns.get(message.number);
    assert(turn !== undefined, "a released message has a turn");
    this.turns.delete(message.number);
    this.byPlace.remove(turn);
    this.byAge.remove(message);
  }
}
