import { limits } from "../kernel/limits.ts";
import type { Bounds, History } from "../pbft/options.ts";
import { decidedBatches, sizeOf, STATUS_ANSWER_BYTES } from "../pbft/retransmission.ts";
import type { ExecutedCertificate, Message } from "../pbft/types.ts";

/** The node's store of the batches that are executed and covered by a stable checkpoint. */
export interface SettledHistory extends History {
  /** The stable checkpoint of a validator set's last batch. */
  final(batch: number): ExecutedCertificate | undefined;
}

/**
 * Answers lagging nodes that are still in a validator set that this node has already left. The lagging nodes get the
 * old set's batches and last checkpoint, and verify both with the old set's keys. This node signs nothing for them.
 */
export class EndedSets {
  /** Bytes sent to each node since the last `refill`. */
  private readonly answered = new Map<string, number>();

  constructor(
    private readonly history: SettledHistory,
    private readonly bounds: Bounds,
  ) {}

  /** Resets each node's budget of reply bytes. Call once per status interval. */
  refill(): void {
    this.answered.clear();
  }

  /** @param last the last batch of the validator set to which the message belongs */
  answer(node: string, last: number, message: Message): Message[] {
    const spent = this.answered.get(node) ?? 0;
    if (spent >= limits.maxAnsweredBytes) return [];
    if (message.type === "catchUp") {
      const batches = decidedBatches(message.from, last, this.bounds, (batch) => this.history.read(batch));
      const bytes = batches.reduce((sum, { body }) => sum + sizeOf(body), 0);
      this.answered.set(node, spent + bytes);
      return batches.length === 0 ? [] : [{ type: "decided", batches }];
    }
    // Do not answer a status that reports the set's last batch as stable and executed, as the reply below does.
    // Otherwise two nodes could answer each other forever.
    if (message.type !== "status" || Math.min(message.stable, message.executed) >= last) return [];
    this.answered.set(node, spent + STATUS_ANSWER_BYTES);
    const certificate = this.history.final(last);
    const status = { type: "status", view: 0, changing: false, stable: last, executed: last, certified: last } as const;
    return certificate === undefined ? [status] : [{ type: "stable", certificate }, status];
  }
}
