import { QueueError } from "../../../plumbing/shards/errors.ts";
import type { SubscribeRequest } from "../backend.ts";
import { decodeRecord } from "./records.ts";
import { EPOCH_SECONDS } from "./functions.ts";
import { isLastAttempt } from "../../../../../core/queue/settings.ts";
import { endsDeliveries } from "../../../../../core/queue/subscribe.ts";
import type { Delivery, FailureHistory, SettlementResult } from "../../../../../core/queue/types.ts";
import { INSTANCE, markedNonce, messageId } from "./message-ids.ts";
import type { QueueCalls } from "./queue-calls.ts";
import type { LostReply, LostDeliveries } from "./lost-deliveries.ts";
import { decodeEnds, receiptInputs } from "./receipts.ts";

/** The fields that a worker's subscribe request has beyond those of a receive. */
export type WorkerRequest = Pick<SubscribeRequest, "subscription" | "epoch" | "acks" | "held" | "report">;

export interface ReceiveTerms {
  readonly max: number;
  readonly visibilityMs: number | undefined;
  readonly receivers: Receivers;
  readonly worker?: WorkerRequest | undefined;
}

/** The waiting requests on whose behalf a receive runs. */
export type Receivers =
  | { readonly type: "none" }
  /** Registers the request as a waiter if there is no message. */
  | { readonly type: "enter"; readonly name: string }
  /** Serves registered waiters in this order. */
  | { readonly type: "serve"; readonly waiters: readonly { readonly max: number; readonly name: string }[] };

export interface Taken {
  readonly deliveries: readonly Delivery[];
  /** Time until a message may become available without a new publish; undefined means never. */
  readonly nextInMs: number | undefined;
  /** The results of a worker's acks. */
  readonly ends?: readonly SettlementResult[];
  /** The worker has since resumed its subscription under a higher epoch, so this request is outdated. */
  readonly isSuperseded?: boolean;
  /**
   * The next message is suspected of crashing workers, so this busy worker gets nothing for now (rule U5). Redis has
   * not registered the request as a waiter.
   */
  readonly isHeldBack?: boolean;
}

export const NO_WAITERS: Receivers = { type: "none" };

/** Allowance for drift between Redis's clock and this node's during a request. */
const SLACK_MS = 1_000;
const MAX_ATTEMPTS = 3;
/** The value that lua/receive.lua returns in place of `nextInMs` if the request is held back. */
const HELD_BACK = -2;

/**
 * Receives messages from Redis. If the reply is lost, a retry looks up the deliveries made under the same nonce and
 * returns those.
 *
 * Otherwise the deliveries in a lost reply would reach no consumer, and would count as failures
 * when their visibility timeout expires.
 */
export class Reception {
  constructor(
    private readonly calls: QueueCalls,
    private readonly lostDeliveries: LostDeliveries,
    /** Returns a random integer in 0…2⁴⁸−1 from a cryptographic source. */
    private readonly nonce: () => number,
  ) {}

  /** @throws {QueueError} */
  async take(queue: string, terms: ReceiveTerms): Promise<Taken> {
    const nonce = markedNonce(this.nonce(), queue);
    const lost = { queue, nonce, requestedAtMs: performance.now(), visibilityMs: terms.visibilityMs };
    // Do not retry a request that ends deliveries: the second attempt would report its successful acks as stale. The
    // worker resumes its subscription instead.
    const attempts = terms.worker !== undefined && endsDeliveries(terms.worker) ? 1 : MAX_ATTEMPTS;
    for (let attempt = 1; ; attempt++) {
      try {
        const before = attempt === 1 ? [] : await this.takenBefore(lost);
        const taken =
          before.length > 0 ? { deliveries: before, nextInMs: 0 } : await this.takeOnce(queue, terms, nonce);
        if (attempt > 1) this.lostDeliveries.recoverLater(lost, taken.deliveries);
        return taken;
      } catch (error) {
        const isLost = error instanceof QueueError && error.code === "outcome_unknown";
        if (isLost && attempt < attempts) continue;
        if (!isLost && attempt === 1) throw error;
        this.lostDeliveries.recoverLater(lost, []);
        throw new QueueError("outcome_unknown");
      }
    }
  }

  /** Finds the deliveries that an earlier attempt made under the same nonce, without making new ones. */
  async takenBefore({ queue, visibilityMs, nonce, requestedAtMs }: LostReply): Promise<readonly Delivery[]> {
    const sinceMs = Math.ceil(performance.now() - requestedAtMs + SLACK_MS);
    const deliveries: Delivery[] = [];
    let from = "";
    do {
      const reply = await this.calls.call("taken", queue, [nonce, visibilityMs ?? "", sinceMs, from]);
      const [next, ...given] = reply as [Buffer, ...Given];
      deliveries.push(...deliveriesOf(queue, nonce, given));
      from = next.toString("latin1");
    } while (from !== "");
    return deliveries;
  }

  private async takeOnce(
    queue: string,
    { max, visibilityMs, receivers, worker }: ReceiveTerms,
    nonce: number,
  ): Promise<Taken> {
    const inputs = [max, visibilityMs ?? "", nonce, ...receiverInputs(receivers)];
    const { calls } = this;
    if (worker === undefined) return takenOf(queue, nonce, await calls.call("receive", queue, inputs));
    const { subscription, epoch, acks, held, report } = worker;
    inputs.push(...receiptInputs(acks), ...receiptInputs(held ?? []));
    inputs.push(report?.name ?? "", report?.capacity ?? "", report === undefined ? "" : Number(report.isStopping));
    inputs.push(subscription, epoch, acks.length, held?.length ?? "");
    const keys = [calls.keys.subscription(queue, subscription), calls.keys.workers(queue)];
    const reply = await calls.call("subscribe", queue, inputs, { keys });
    const [received, codes, superseded] = reply as [unknown, number[], number];
    return { ...takenOf(queue, nonce, received), ends: decodeEnds(codes), isSuperseded: superseded === 1 };
  }
}

function takenOf(queue: string, nonce: number, reply: unknown): Taken {
  const [nextInMs, ...given] = reply as [number, ...Given];
  const deliveries = deliveriesOf(queue, nonce, given);
  return { deliveries, nextInMs: nextInMs < 0 ? undefined : nextInMs, isHeldBack: nextInMs === HELD_BACK };
}

/**
 * A script's reply with deliveries. `messages` is a flat list: the number, attempt, failures and record of each
 * message.
 */
type Given = [visibilityMs: number, maxDeliveries: number, ...messages: (number | Buffer)[]];

function deliveriesOf(queue: string, nonce: number, [visibilityMs, maxDeliveries, ...taken]: Given): Delivery[] {
  const deliveries: Delivery[] = [];
  for (let i = 0; i < taken.length; i += 4) {
    const [message, attempt, failures, record] = taken.slice(i, i + 4) as [number, number, number, Buffer];
    const history = { failures, isLastAttempt: isLastAttempt({ maxDeliveries }, failures) };
    deliveries.push(deliveryOf(queue, { message, attempt, nonce }, record, visibilityMs, history));
  }
  return deliveries;
}

function receiverInputs(receivers: Receivers): (string | number)[] {
  switch (receivers.type) {
    case "none":
      return [""];
    case "enter":
      return ["enter", receivers.name];
    case "serve":
      return ["serve", ...receivers.waiters.flatMap(({ max, name }) => [max, name])];
  }
}

function deliveryOf(
  queue: string,
  delivery: { readonly message: number; readonly attempt: number; readonly nonce: number },
  record: Buffer,
  visibilityMs: number,
  history: FailureHistory,
): Delivery {
  const { priority, groupKey, body } = decodeRecord(record);
  const { message, attempt } = delivery;
  return {
    id: messageId(queue, message),
    body,
    attempt,
    priority,
    groupKey,
    visibilityMs,
    history,
    receipt: { shard: INSTANCE, queue, ...delivery },
    publishedAtMs: publishedAtMs(message),
  };
}

/** A message's number encodes its publish time. */
export function publishedAtMs(message: number): number {
  return EPOCH_SECONDS * 1_000 + Math.floor(message / 1_000);
}
