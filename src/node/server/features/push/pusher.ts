import { encodeAckToken } from "../../../../api/ack-token.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import type { Clock } from "../../../../library/client/clock.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { DeliveryId } from "../../../../core/queue/fields.ts";
import { isStalled, type PushHealth, type StoredPush } from "../../../../core/queue/push-fields.ts";
import { deferPush, missPush, type PushView, reportPush, takePush } from "../../../../core/queue/push.ts";
import type { TakenMessage } from "../../../../core/queue/results.ts";
import { isRetry, slotsForRetries } from "../../../../core/queue/retries.ts";
import { giveBack, settle } from "../../../../core/queue/settle.ts";
import { idOf } from "../queues/embedded/shard-messages.ts";
import { submit } from "../../plumbing/shards/shard-client.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";
import { randomNonce } from "../../plumbing/base/random-id.ts";
import type { Tracer } from "../../plumbing/telemetry/tracing/trace.ts";
import type { Endpoints } from "./endpoints.ts";
import { Pace } from "./pace.ts";
import { RequestBuilder, shownUrl } from "./request.ts";
import { decideRetry, isVerdict, outcomeOf, type RetryDecision, type Trouble } from "./retry-decision.ts";
import { roomFor, type Use } from "./quota.ts";
import { Troubles, type Try } from "./troubles.ts";

export interface PushedShard extends HostedShard {
  leads(): boolean;
}

/** What the pushers of one node share. */
export interface PusherDependencies {
  readonly clock: Clock;
  /** The time in a signature, which the webhook compares with its own. A test may have advanced `clock`. */
  readonly realTimeMs: () => number;
  readonly endpoints: Endpoints;
  readonly tracer: Tracer | undefined;
  readonly log: Pick<Logger, "info" | "warn">;
  readonly use: Use;
  readonly results: Record<"acked" | "failed" | "throttled" | "unanswered" | "unsent", number>;
  isStopping: boolean;
}

/**
 * The arguments of the command `takePush`: the most messages to take from the queue, and the messages to pass over
 * because they were already tried.
 */
interface Take {
  readonly max: number;
  readonly tried: readonly number[];
}

/**
 * The pause after a command has failed, or after `takePush` returned no message although the local replica showed one.
 */
const RETRY_MS = 50;
/**
 * The minimum time between two health reports to the shard, unless the push becomes stalled, recovers, or stalls for
 * another reason.
 */
const REPORT_MS = 1_000;
/** A push is failing after this many failures with no ack between them. Fewer are usual for a healthy endpoint. */
const FAILURES_IN_A_ROW = 3;
/** The metric label for each way in which a request can end. */
const RESULTS = {
  ack: "acked",
  nack: "failed",
  deadLetter: "failed",
  unsent: "unsent",
  throttled: "throttled",
  refused: "throttled",
  late: "unanswered",
  cut: "unanswered",
} as const;

/**
 * Pushes the messages of one queue to one version of its target (rule U8). It takes messages only while this node leads
 * the shard, but finishes the requests that it has begun.
 *
 * A *take* is a log entry (`takePush`) that puts messages in flight for this pusher. Each message is then sent in its
 * own HTTP request, and settled by another entry. `Pace` decides when requests may begin, `Troubles` remembers the
 * messages that got no verdict, and `retry-decision.ts` decides what follows each reply. That file also defines
 * *verdict*, *trouble* and *miss*. A *retry* is a message with two or more misses, and a *slot* is one unit of the
 * push's concurrency.
 */
export class Pusher {
  readonly version: number;
  /** When the pusher must wake even if no log entry or reply arrives, on the monotonic clock. */
  wakeAtMs: number = Number.POSITIVE_INFINITY;
  /** When the last message that this pusher has delayed becomes ready again. */
  delaysUntilMs = 0;
  private readonly builder: RequestBuilder;
  private readonly pace: Pace;
  private readonly troubles: Troubles;
  private readonly target: string;
  private readonly freeMisses: number | undefined;
  private readonly use: Use = { requests: 0, bytes: 0 };
  private health: PushHealth;
  private reported: PushHealth;
  /** How many messages the endpoint has failed since its last ack. */
  private failures: number;
  private reportAtMs = 0;
  private takeAtMs = 0;
  /**
   * With a concurrency of 1, messages whose requests are repeatedly unanswered or refused may use at most half of the
   * time. After such a request for `message`, they yield to other messages until `untilMs`, which is as long again as
   * its request took.
   */
  private yielding = { message: 0, untilMs: 0 };
  private isTaking = false;
  private isDeferred = false;
  /** How many submitted commands (settlements and health reports) have no result yet. */
  private commands = 0;
  private readonly acks: DeliveryId[] = [];
  private readonly returns: DeliveryId[] = [];
  private stopTimer: (() => void) | undefined;

  constructor(
    private readonly deps: PusherDependencies,
    readonly shard: PushedShard,
    readonly queue: string,
    { target, version, health, freeMisses }: StoredPush,
  ) {
    this.version = version;
    this.target = shownUrl(target.url);
    this.freeMisses = freeMisses;
    this.builder = new RequestBuilder(queue, target, deps.realTimeMs);
    this.pace = new Pace(isStalled(health.state) ? health.state : "working");
    this.failures = health.state === "failing" ? FAILURES_IN_A_ROW : 0;
    this.troubles = new Troubles(this.pace);
    this.health = this.reported = health;
  }

  get isBusy(): boolean {
    return this.use.requests + this.commands + this.acks.length + this.returns.length > 0;
  }

  /** Whether this node should take the queue's messages for this target. */
  get isInCharge(): boolean {
    return !this.deps.isStopping && this.shard.leads() && this.view !== undefined;
  }

  /** Whether the pusher can be discarded. A new pusher is created when a message arrives. */
  get isIdle(): boolean {
    if (this.isBusy) return false;
    // Keep the pusher while it counts failures. Otherwise, on a quiet queue, each message would get a new pusher, and
    // the count would never reach `FAILURES_IN_A_ROW`.
    const isCounting = this.failures > 0 && this.failures < FAILURES_IN_A_ROW;
    const isWaiting =
      isCounting || this.pace.dueAtMs(true) > this.deps.clock.monotonicMs() || this.health !== this.reported;
    const { view } = this;
    return !this.isInCharge || (!isWaiting && view?.waiting === 0 && (this.troubles.isBlank || view.isEmpty));
  }

  /** Looks for work at the end of this turn, so that all replies of one turn are settled in shared log entries. */
  wake(): void {
    if (this.isDeferred) return;
    this.isDeferred = true;
    this.deps.clock.defer(() => {
      this.isDeferred = false;
      this.step();
    });
  }

  close(): void {
    this.stopTimer?.();
  }

  /** The shard's current state of this push. Undefined once the target has been replaced or removed. */
  private get view(): PushView | undefined {
    const view = this.shard.machine.queues.pushView(this.queue);
    return view?.version === this.version ? view : undefined;
  }

  private step(): void {
    const nowMs = this.deps.clock.monotonicMs();
    const freed = this.acks.length;
    if (freed > 0) void this.settle(this.acks.splice(0), { type: "ack" });
    if (this.returns.length > 0) void this.settle(this.returns.splice(0), { type: "return", delayMs: 0 });
    const view = this.isInCharge ? this.view : undefined;
    const wakeAtMs =
      view === undefined ? Infinity : Math.min(this.takeIfDue(view, freed, nowMs), this.reportIfDue(nowMs));
    if (wakeAtMs === Infinity && this.wakeAtMs === Infinity) return;
    this.stopTimer?.();
    this.wakeAtMs = wakeAtMs;
    if (wakeAtMs !== Infinity) this.stopTimer = this.deps.clock.after(wakeAtMs - nowMs, () => this.step());
  }

  /**
   * Takes messages from the queue if the backoff (`Pace`) and the concurrency limit allow more requests.
   *
   * @param freed the number of acks that have just been submitted
   * @returns when to check again
   */
  private takeIfDue(view: PushView, freed: number, nowMs: number): number {
    // If acks were just submitted, take messages without waiting for the acks to commit. `takePush` follows them in the
    // log, so it gets the concurrency slots and the message groups that they free, and is committed together with them.
    if (this.isTaking || (view.available <= 0 && (freed === 0 || view.waiting === 0))) return Infinity;
    const { pace, troubles, shard } = this;
    const isProbing = pace.state !== "working";
    const tried = isProbing ? troubles.tried : [];
    const hasUntried = isProbing && shard.machine.queues.hasUntried(this.queue, tried);
    const dueAtMs = Math.max(this.takeAtMs, pace.dueAtMs(hasUntried), nowMs + view.dueAtMs - shard.leaseTimeMs());
    if (dueAtMs > nowMs) return dueAtMs;
    // Delay a probe (a single test request) until the pending settlements are applied, so that it can also use the
    // messages that they return to the queue.
    if (isProbing && this.commands > 0) return Infinity;
    const paceRoom = pace.room(view.target.concurrency, this.use.requests, hasUntried);
    const room = Math.min(paceRoom, roomFor(this.use, this.deps.use));
    if (room <= 0) return Infinity;
    const choice = hasUntried ? { max: room, tried } : this.keepSlotsFree({ max: room, tried }, view, nowMs);
    if (choice.max > 0) void this.take(choice, freed === 0);
    return Infinity;
  }

  /**
   * Adjusts the arguments of `takePush` so that messages whose requests are likely to hang cannot use up the push's
   * whole concurrency.
   */
  private keepSlotsFree(take: Take, { slots }: PushView, nowMs: number): Take {
    const { troubles, yielding } = this;
    const isProbing = this.pace.state !== "working";
    // The shard itself limits how many concurrency slots go to retries, the messages with two or more misses. The
    // pusher must apply that limit instead while it probes a paused endpoint, which the shard does not know of.
    const retryRoom = !isProbing || troubles.isBlank ? Infinity : slotsForRetries(slots) - troubles.hanging.size;
    const isYielding = slots === 1 && !isProbing && nowMs < yielding.untilMs;
    if (retryRoom <= 0 || isYielding) {
      // Naming one message is enough: if `tried` is not empty, the shard takes all retries last.
      const tried = isProbing ? troubles.likelyToHang : [yielding.message];
      if (this.shard.machine.queues.hasUntried(this.queue, tried)) return { max: take.max, tried };
    }
    return { max: Math.min(take.max, retryRoom), tried: take.tried };
  }

  private async take({ max, tried }: Take, expectsSome: boolean): Promise<void> {
    const { shard, queue, version, deps } = this;
    // Compute the deadline for starting the requests before proposing `takePush`. The deliveries' timeouts start later
    // than this, so the deadline stays safe however long this process is paused before it learns the result.
    const startByMs = deps.clock.monotonicMs() + limits.maxPushStartMs;
    const fields = { queue, version, max, nonce: randomNonce(), tried };
    this.isTaking = true;
    this.count(max, 0);
    // If the outcome is unknown, any messages that were taken time out and return to the queue, without counting as
    // failures.
    const result = await submit(shard, takePush, fields).catch(() => undefined);
    this.count(-max, 0);
    this.isTaking = false;
    const messages = result?.messages ?? [];
    if (result === undefined || (expectsSome && messages.length === 0))
      this.takeAtMs = deps.clock.monotonicMs() + RETRY_MS;
    const mayStart = !deps.isStopping && this.view !== undefined && deps.clock.monotonicMs() < startByMs;
    if (mayStart) for (const taken of messages) void this.send(taken, startByMs);
    else this.returns.push(...messages);
    this.wake();
  }

  private async send(taken: TakenMessage, startByMs: number): Promise<void> {
    const { deps, builder, troubles } = this;
    const span = deps.tracer?.startCall("queues.push");
    const { message, attempt, nonce } = taken;
    const ackToken = encodeAckToken({ shard: this.shard.group, queue: this.queue, message, attempt, nonce });
    const request = builder.build(idOf(this.shard, message), taken, startByMs, span?.traceparent, ackToken);
    const fromMs = deps.clock.monotonicMs();
    const begun = troubles.begin(taken.message, this.shard.machine.queues.missesOf(taken.message), fromMs);
    this.count(1, taken.body.length);
    const reply = await deps.endpoints.post(request);
    this.count(-1, -taken.body.length);
    const nowMs = deps.clock.monotonicMs();
    const outcome = outcomeOf(reply, (body) => builder.quote(body, request), deps.clock.wallMs());
    if (isVerdict(outcome)) troubles.endWithVerdict(begun);
    const decision = isVerdict(outcome) ? outcome : this.decide(taken, begun, outcome, nowMs - fromMs);
    const isFailedMiss = decision.type === "miss" && decision.reason !== undefined;
    const result = isFailedMiss || decision.type === "nack" ? "failed" : RESULTS[outcome.type];
    const mayBeCrash = reply.status !== "late" && reply.status !== 429;
    if (mayBeCrash && (result === "unanswered" || result === "throttled")) this.pace.brokeOff(fromMs, nowMs);
    span?.end(result === "acked" ? undefined : result);
    deps.results[result]++;
    const isLost = result === "failed" && taken.history?.isLastAttempt === true;
    if (isLost) troubles.forget(taken.message);
    if (decision.type === "ack") this.acks.push(taken);
    else if (decision.type === "return" && decision.delayMs === 0) this.returns.push(taken);
    else void this.settle([taken], decision);
    if (decision.type === "return" || (decision.type === "miss" && !isLost))
      this.delaysUntilMs = Math.max(this.delaysUntilMs, nowMs + decision.delayMs);
    if (outcome.type === "ack") this.failures = 0;
    else if (RESULTS[outcome.type] === "failed") this.failures++;
    if (outcome.type !== "ack") this.noteHealth(outcome.reason);
    else if (this.health.state !== "working") this.noteHealth(undefined);
    this.wake();
  }

  private decide(taken: TakenMessage, begun: Try, trouble: Trouble, tookMs: number): RetryDecision {
    const { troubles, freeMisses } = this;
    const { clock } = this.deps;
    const random = (): number => clock.random();
    const nowMs = clock.monotonicMs();
    const facts = troubles.endWithTrouble(begun, trouble, nowMs, random);
    const backOff = this.shard.machine.queues.settingsOf(this.queue);
    const decision = decideRetry(trouble, { ...facts, taken, tookMs, freeMisses, backOff }, random);
    if (isRetry(decision.type === "miss" ? decision : begun))
      this.yielding = { message: taken.message, untilMs: nowMs + tookMs };
    return decision;
  }

  /**
   * Settles the deliveries, and resubmits the command while its outcome is unknown. That is safe because a receipt
   * settles only once.
   */
  private async settle(receipts: readonly DeliveryId[], decision: RetryDecision): Promise<void> {
    const { deps } = this;
    const untilMs = deps.clock.monotonicMs() + limits.maxRetryMs;
    this.commands++;
    for (;;) {
      try {
        await this.submitSettlement(receipts, decision);
        break;
      } catch {
        if (deps.isStopping || deps.clock.monotonicMs() > untilMs) break;
        await new Promise<void>((resolve) => deps.clock.after(RETRY_MS, resolve));
      }
    }
    this.commands--;
    this.wake();
  }

  private async submitSettlement(receipts: readonly DeliveryId[], decision: RetryDecision): Promise<void> {
    const { shard, queue } = this;
    if (decision.type === "miss") {
      const { misses, delayMs, reason } = decision;
      for (const receipt of receipts) await submit(shard, missPush, { queue, receipt, misses, delayMs, reason });
    } else if (decision.type !== "return") await submit(shard, settle, { queue, receipts, settlement: decision });
    else if (decision.delayMs === 0) await submit(shard, giveBack, { queue, receipts });
    else for (const receipt of receipts) await submit(shard, deferPush, { queue, receipt, delayMs: decision.delayMs });
  }

  private noteHealth(reason: string | undefined): void {
    const { queue, target, health, deps } = this;
    const isFailing = this.failures >= FAILURES_IN_A_ROW;
    const { reportedState } = this.pace;
    const state = reportedState === "working" && isFailing ? "failing" : reportedState;
    if (state === health.state && reason === undefined) return;
    const atMs = Math.floor(deps.clock.wallMs());
    const isSame = state === health.state || (isStalled(state) && isStalled(health.state));
    const failure = reason === undefined ? health.failure : { atMs, reason };
    this.health = { state, sinceMs: isSame ? health.sinceMs : atMs, failure };
    if (deps.isStopping || state === health.state) return;
    if (state === "down") deps.log.warn({ queue, target, reason }, "the endpoint of a push is down; its messages wait");
    else if (health.state === "down") deps.log.info({ queue, target }, "the endpoint of a push answers again");
  }

  /** Writes the push's health to the shard if it has changed. @returns when to check again */
  private reportIfDue(nowMs: number): number {
    const { shard, queue, version, health, reported } = this;
    if (health === reported) return Infinity;
    const isUrgent = health.state !== reported.state && (isStalled(health.state) || isStalled(reported.state));
    if (!isUrgent && nowMs < this.reportAtMs) return this.reportAtMs;
    this.reported = health;
    this.reportAtMs = nowMs + REPORT_MS;
    submit(shard, reportPush, { queue, version, health }).catch(() => {
      // Copy the health object so that it is not identical to `this.reported`, which makes the next step report it
      // again.
      this.health = { ...this.health };
      this.wake();
    });
    return Infinity;
  }

  private count(requests: number, bytes: number): void {
    for (const use of [this.use, this.deps.use]) {
      use.requests += requests;
      use.bytes += bytes;
    }
  }
}
