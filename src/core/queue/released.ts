import type { Message } from "./records.ts";
import { ReorderedMessages, type Turn } from "./reordered.ts";

interface ReleasedTurn extends Turn {
  /** The value of `ReleasedMessages.deliveries` when the message began to wait. */
  readonly since: number;
}

/** The deliverable messages of one priority that SQS receivers have released (rule U10). */
export class ReleasedMessages extends ReorderedMessages<ReleasedTurn> {
  /** Counts the deliveries of this priority. It differs between replicas, so only differences have a meaning. */
  deliveries = 0;

  constructor() {
    super((a, b) => a.message.place < b.message.place);
  }

  /** How many other messages were delivered while this one has waited. */
  waitOf({ number }: Message): number {
    return this.deliveries - (this.turns.get(number)?.since ?? this.deliveries);
  }

  push(message: Message, wait: number): void {
    this.add({ message, since: this.deliveries - wait, heapIndex: -1 });
  }
}
