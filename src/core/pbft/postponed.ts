import type { Executed, PrePrepare, ReplicaId, Vote } from "./types.ts";

export type EarlyMessage = PrePrepare | Vote | Executed;

/**
 * Buffers messages for a future view or for a batch above the window. Without it, a slower replica would drop faster
 * replicas' messages and start a needless view change (fabric#1119).
 */
export class Postponed {
  private bySender = new Map<ReplicaId, EarlyMessage[]>();

  /** @param most maximum messages per sender */
  constructor(private readonly most: number) {}

  add(from: ReplicaId, message: EarlyMessage): void {
    const messages = this.bySender.get(from) ?? [];
    if (messages.length >= this.most) return;
    messages.push(message);
    this.bySender.set(from, messages);
  }

  get size(): number {
    let size = 0;
    for (const messages of this.bySender.values()) size += messages.length;
    return size;
  }

  /** Removes and returns all messages. The caller adds back those that are still early. */
  take(): [ReplicaId, EarlyMessage][] {
    const all = [...this.bySender].flatMap(([from, messages]) => {
      return messages.map((message): [ReplicaId, EarlyMessage] => [from, message]);
    });
    this.bySender = new Map();
    return all;
  }
}
