import type { Sender } from "../../../core/kernel/interrupt.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { GroupDependencies } from "./group-dependencies.ts";

interface Forwarded {
  readonly peer: ReplicaId;
  readonly sequence: number;
  readonly sender: Sender;
  readonly atMs: number;
}

/**
 * Takes back forwarded writes that could overwrite a later write (rule Q5). After a network partition heals, TCP would
 * still deliver them, seconds after their clients have given up. Resetting the connection discards them from the
 * kernel's buffer. The ingress then proposes again those whose clients are still waiting.
 */
export class Recalls {
  private forwarded: Forwarded[] = [];

  constructor(
    private readonly deps: Pick<GroupDependencies, "heardAtMs" | "resetConnection">,
    private readonly isOutstanding: (sequence: number) => boolean,
  ) {}

  note(forwarded: Forwarded): void {
    this.forwarded.push(forwarded);
  }

  /**
   * Resets the connections to silent leaders. A leader that is only slow still sends heartbeats, so it is not reset.
   */
  sweep(nowMs: number): void {
    if (this.forwarded.length === 0) return;
    this.forwarded = this.forwarded.filter(({ sequence }) => this.isOutstanding(sequence));
    const silent = this.forwarded.filter(({ peer, sender, atMs }) => {
      const silenceMs = nowMs - Math.max(atMs, this.deps.heardAtMs(peer));
      return silenceMs >= nodeLimits.maxRecallSilenceMs || (silenceMs >= nodeLimits.recallSilenceMs && sender.isLate);
    });
    for (const peer of new Set(silent.map((each) => each.peer))) {
      this.disconnected(peer);
      this.deps.resetConnection(peer);
    }
  }

  disconnected(peer: ReplicaId): void {
    this.forwarded = this.forwarded.filter((each) => each.peer !== peer);
  }
}
