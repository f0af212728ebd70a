import { assert } from "../kernel/assert.ts";
import { ChurnMap } from "../kernel/churn.ts";
import { Heap, type HeapElement } from "../kernel/heap.ts";
import type { Message } from "./records.ts";

/** A message's element in the heap that gives the delivery order. The message itself is in the heap ordered by age. */
export interface Turn extends HeapElement {
  readonly message: Message;
}

/** Deliverable messages of one priority whose order is not that of their numbers. */
export class ReorderedMessages<Each extends Turn = Turn> {
  protected readonly turns: ChurnMap<number, Each> = new ChurnMap();
  private readonly byTurn: Heap<Each>;
  /** Retention and the queue's age need the oldest message, which need not be the next to be delivered. */
  private readonly byAge = new Heap<Message>((a, b) => a.rank < b.rank);

  constructor(before: (a: Turn, b: Turn) => boolean) {
    this.byTurn = new Heap<Each>(before);
  }

  get size(): number {
    return this.turns.size;
  }

  get next(): Message | undefined {
    return this.byTurn.peek()?.message;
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

  add(turn: Each): void {
    this.turns.set(turn.message.number, turn);
    this.byTurn.push(turn);
    this.byAge.push(turn.message);
  }

  remove(message: Message): void {
    const turn = this.turns.get(message.number);
    assert(turn !== undefined, "a reordered message has a turn");
    this.turns.delete(message.number);
    this.byTurn.remove(turn);
    this.byAge.remove(message);
  }
}
