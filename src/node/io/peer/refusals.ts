import type { Logger } from "../../../core/kernel/logger.ts";
import { nodeLimits } from "../../limits.ts";
import type { Refusal } from "./handshake.ts";
import type { PeerStatistics, RefusalReason } from "./options.ts";

/** Why this node refused a connection. */
export interface PeerFault {
  readonly reason: RefusalReason;
  /**
   * The cause and the remedy, for this node's operator. The word "it" in this text means the other end of the
   * connection.
   */
  readonly text: string;
}

const FIRST_PAUSE_MS = 10_000;
const LONGEST_PAUSE_MS = 600_000;

interface Pause {
  readonly lengthMs: number;
  readonly untilMs: number;
  unlogged: number;
}

/**
 * Counts every refused connection. Repeats with the same reason and source are logged less and less often, since a
 * refused peer keeps dialing.
 */
export class RefusalLog {
  private readonly pauses = new Map<string, Pause>();

  constructor(
    private readonly logger: Pick<Logger, "warn">,
    private readonly statistics: PeerStatistics,
    private readonly nowMs: () => number = () => performance.now(),
  ) {}

  /** @param peer a node id, or the address of a peer that has not identified itself */
  note(peer: string, { reason, text }: PeerFault): void {
    this.statistics.refusals++;
    this.statistics.refusalsByReason[reason] = (this.statistics.refusalsByReason[reason] ?? 0) + 1;
    const own = `${reason} ${peer}`;
    const key = this.pauses.has(own) || this.pauses.size < nodeLimits.maxLoggedRefusals ? own : reason;
    const pause = this.pauses.get(key);
    if (pause !== undefined && this.nowMs() < pause.untilMs) {
      pause.unlogged++;
      return;
    }
    const lengthMs = pause === undefined ? FIRST_PAUSE_MS : Math.min(2 * pause.lengthMs, LONGEST_PAUSE_MS);
    this.pauses.set(key, { lengthMs, untilMs: this.nowMs() + lengthMs, unlogged: 0 });
    this.logger.warn({ peer, code: reason, times: 1 + (pause?.unlogged ?? 0), because: text }, "refused a peer");
  }

  /** Like {@link note}, for a refusal that is also sent to the peer. */
  noteSent(peer: string, { code, sentence }: Refusal): void {
    this.note(peer, { reason: code, text: `it was told "${sentence}"` });
  }

  /** Forgets the back-off of the sources that have not been refused for a long time. */
  tick(): void {
    for (const [key, { untilMs }] of this.pauses)
      if (this.nowMs() > untilMs + LONGEST_PAUSE_MS) this.pauses.delete(key);
  }
}
