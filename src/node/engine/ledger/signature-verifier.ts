import type { Claim } from "../../../core/pbft/required-signatures.ts";
import type { Message, ReplicaId } from "../../../core/pbft/types.ts";
import { nodeLimits } from "../../limits.ts";

/** The port for verifying signatures. */
export interface SignatureChecks {
  /** Whether all signatures are valid. Runs on this thread, at about 0.1 ms each. */
  hold(claims: readonly Claim[]): boolean;
  /** Whether `hold` would take many times as long as usual, which a faulty sender can bring about. */
  isSlow?(claims: readonly Claim[]): boolean;
  /** Verifies on other threads. A slow check runs on this thread instead, in a later turn of its own. */
  check(claims: readonly Claim[], done: (hold: boolean) => void): void;
}

/** The most messages from one sender that are offloaded to other threads at a time. */
const OFFLOAD_MESSAGES = 16;

interface Arrival {
  readonly message: Message;
  readonly claims: readonly Claim[];
}

interface Lane {
  readonly from: ReplicaId;
  waiting: Arrival[];
  /** Other threads are verifying earlier messages of this sender, so `waiting` must not overtake them. */
  isOffloaded: boolean;
}

/** The consumer of verified messages. */
export interface Judge {
  /** Whether the message can be skipped without verifying it now, because nothing depends on it. */
  spares(from: ReplicaId, message: Message): boolean;
  /** @param hold whether all signatures are valid */
  judged(from: ReplicaId, message: Message, hold: boolean): void;
}

/**
 * Verifies the signatures of incoming messages, preserving each sender's order. For low latency, a few are verified
 * inline in the turn in which they arrive. Any beyond the turn's budget go to other threads (rule D10). Each sender has
 * a lane and lanes are served round-robin, so a flooding replica delays only itself.
 */
export class SignatureVerifier {
  private readonly lanes: Lane[];
  private turn = 0;

  constructor(
    replicas: number,
    private readonly checks: SignatureChecks,
    private readonly judge: Judge,
    /** Called when other threads have delivered results. */
    private readonly wake: () => void,
  ) {
    this.lanes = Array.from({ length: replicas }, (_, from) => ({ from, waiting: [], isOffloaded: false }));
  }

  /** @returns false if the sender's queue is full; the message is then dropped, as the network might drop it */
  receive(from: ReplicaId, message: Message, claims: readonly Claim[]): boolean {
    // Add lanes on demand, because nodes that are not validators have ids above those of the validators.
    while (this.lanes.length <= from) this.lanes.push({ from: this.lanes.length, waiting: [], isOffloaded: false });
    const lane = this.lanes[from] as Lane;
    if (lane.waiting.length >= nodeLimits.maxUncheckedMessages) return false;
    lane.waiting.push({ message, claims });
    return true;
  }

  /** Verifies as much as the turn's budget allows, and offloads the rest. */
  work(): void {
    let left: number = nodeLimits.maxChecksPerTurn;
    for (let idle = 0; idle < this.lanes.length;) {
      const lane = this.lanes[this.turn] as Lane;
      this.turn = (this.turn + 1) % this.lanes.length;
      const next = lane.isOffloaded ? undefined : lane.waiting[0];
      idle = next === undefined ? idle + 1 : 0;
      if (next === undefined) continue;
      if (this.judge.spares(lane.from, next.message)) {
        lane.waiting.shift();
        continue;
      }
      if (next.claims.length > left || this.checks.isSlow?.(next.claims) === true) {
        this.offload(lane);
        continue;
      }
      left -= next.claims.length;
      lane.waiting.shift();
      this.judge.judged(lane.from, next.message, this.checks.hold(next.claims));
    }
  }

  /** Offloads several messages together to keep the other threads busy, and delivers the results in order. */
  private offload(lane: Lane): void {
    lane.isOffloaded = true;
    const batch = lane.waiting.splice(0, OFFLOAD_MESSAGES);
    const holding: boolean[] = [];
    let left = batch.length;
    for (const [place, { claims }] of batch.entries()) {
      this.checks.check(claims, (hold) => {
        holding[place] = hold;
        if (--left > 0) return;
        lane.isOffloaded = false;
        for (const [i, { message }] of batch.entries()) this.judge.judged(lane.from, message, holding[i] === true);
        this.wake();
      });
    }
  }
}
