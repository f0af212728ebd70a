import type { Outcome } from "../../node/engine/consensus/state-machine.ts";
import { decodeCommand, type ShardCommand, type ShardEnvelope } from "../../core/shard/commands.ts";
import type { DeliveryId } from "../../core/queue/fields.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import type { TakenMessage } from "../../core/queue/results.ts";
import type { Subscribe } from "../../core/queue/subscribe.ts";
import type { ShardMachine } from "../../core/shard/shard-machine.ts";
import { DEFAULT_SETTINGS } from "../../core/queue/settings.ts";
import type { SettlementResult } from "../../core/queue/types.ts";
import type { Entry } from "../../core/raft/types.ts";
import { hashBytes } from "../hash-bytes.ts";
import { check } from "./violation.ts";
import { JobJudge } from "./job-judge.ts";
import { operationKey } from "./map-keys.ts";
import { RequestIdChecks } from "./request-id-checks.ts";
import { StoreJudge } from "./store-judge.ts";
import { SubscriptionChecks } from "./subscription-checks.ts";

/** A delivery in flight. */
interface InFlight {
  readonly operation: number;
  /** When the delivery times out, in lease time. */
  untilMs: number;
}

/** A published message that has not been acked or purged. */
interface LiveMessage {
  readonly number: number;
  readonly queue: string;
  readonly body: number;
  readonly group: string | undefined;
  attempt: number;
  nonce: number;
  inFlight: InFlight | undefined;
  /** The message may have been redriven, which exempts it from group order. */
  redriven: boolean;
  hasTimedOut: boolean;
  /** The deliveries that ended in a nack or a timeout. */
  failures: number;
  /** The message is suspected of crashing its worker, so its next delivery must be that worker's only one (rule U5). */
  isSuspect: boolean;
  /**
   * If an SQS receiver has released the message: the number of the last message that was published by then (rule U10).
   */
  releasedBehind?: number | undefined;
  /** When the message was published, in lease time. */
  readonly publishedMs: number;
}

type Receive = Extract<ShardCommand, { type: "receive" | "receiveSqs" | "subscribe" }>;
type Settle = Extract<ShardCommand, { type: "settle" }>;

/** All messages are counted once per this many entries. */
const COUNT_EVERY = 16;
/** A page size larger than any run needs. */
const ALL = 1_000_000;

/**
 * Checks the queue guarantees (rules U1–U5) from the commands and outcomes in the log, independently of the
 * machine's implementation.
 */
export class ShardJudge {
  private readonly live = new Map<number, LiveMessage>();
  /** The numbers of the messages that were acked or purged. */
  private readonly gone = new Set<number>();
  private readonly asked = new Map<number, ShardCommand>();
  private readonly ended = new Set<number>();
  /** Idempotency keys that have been executed. */
  private readonly keys = new Set<string>();
  private readonly dedupe = new DedupeChecks();
  private lastNumber = 0;
  /** The index of the latest entry that any replica has applied. */
  lastIndex = 0;
  /** The retention period of each queue that has a stored record of settings. */
  private readonly retentions = new Map<string, number>();
  /** How often each feature for SQS had an effect. */
  readonly sqs = { followers: 0, lateAcks: 0, overdue: 0, moved: 0, emptied: 0 };
  readonly requestIds = new RequestIdChecks();
  readonly subscriptions = new SubscriptionChecks();
  readonly jobs = new JobJudge();
  readonly stores = new StoreJudge({
    untilMs: (queue, receipt) => {
      const message = this.current(receipt);
      return message?.queue === queue ? message.inFlight?.untilMs : undefined;
    },
    handled: (receipt) => {
      // A worker's delivery stays in flight until it ends in the usual way (rule S3).
      const message = this.current(receipt);
      if (message !== undefined && this.workerOf(message) === undefined) this.ackedOne(message);
    },
  });
  /** The shard's feature level after the last committed entry. */
  level = 0;
  published = 0;
  deliveries = 0;
  acked = 0;

  /** Number of remaining messages, including dead letters. */
  get pending(): number {
    return this.live.size;
  }

  apply(entry: Entry, outcomes: readonly Outcome<ShardResult>[], machine: ShardMachine): void {
    const nowMs = entry.leaseTimeMs;
    const envelope = entry.kind === "command" ? decodeCommand(entry.payload) : undefined;
    if (envelope !== undefined) this.asks(envelope);
    // Expire deliveries first: one entry may requeue a message and deliver it again.
    if (entry.kind === "time") this.pass(nowMs, machine);
    if (envelope !== undefined) this.subscribes(envelope, outcomes, nowMs, machine);
    for (const { ingress, sequence, result } of outcomes) {
      const operation = operationKey(ingress, sequence);
      if (result === undefined || isUnexecuted(result) || this.ended.has(operation)) continue;
      this.ended.add(operation);
      const command = this.asked.get(operation);
      const own = envelope?.ingress === ingress && envelope.sequence === sequence ? envelope : undefined;
      if (command !== undefined) this.ends(operation, command, result, own, nowMs, machine);
    }
    this.retain(machine);
    this.forgetHandled();
    this.level = machine.featureLevel;
    this.lastIndex = entry.index;
    this.subscriptions.afterEntry(machine, (request) => this.mayBeHeldBack(request));
    if (entry.index % COUNT_EVERY === 0) this.count(machine);
  }

  /** Checks that the machine holds exactly the messages that were published and not acked or purged. */
  count(machine: ShardMachine): void {
    this.jobs.count(machine);
    this.stores.count(machine);
    const found = new Set<number>();
    for (const { queue } of machine.queues.page({ prefix: "", after: "", limit: ALL })) {
      for (const state of ["ready", "delayed", "in_flight", "dead"] as const) {
        for (const { message } of machine.queues.messages(queue, state, 0, ALL)) {
          check(!found.has(message), "U1 a message is in one place", () => `message ${message} is in ${queue} twice`);
          check(this.live.has(message), "U1 acked messages are removed", () => `message ${message} is in ${queue}`);
          found.add(message);
        }
      }
    }
    for (const { number, queue, attempt } of this.live.values()) {
      check(found.has(number), "U1 confirmed messages are never lost", () => {
        return `message ${number} of ${queue}, delivered ${attempt} times, is missing`;
      });
    }
  }

  private asks({ ingress, sequence, command }: ShardEnvelope): void {
    const operation = operationKey(ingress, sequence);
    if (!this.asked.has(operation)) this.asked.set(operation, command);
    // Cancelling a receive ends its deliveries.
    if (command.type === "cancel") this.givenBack(operationKey(command.ingress, command.sequence));
  }

  /**
   * Applies the acks and the resume that a subscribe command carries. Both take effect before the entry's deliveries,
   * even if the request then waits for messages.
   */
  private subscribes(
    { ingress, sequence, command }: ShardEnvelope,
    outcomes: readonly Outcome<ShardResult>[],
    nowMs: number,
    machine: ShardMachine,
  ): void {
    const operation = operationKey(ingress, sequence);
    if (command.type !== "subscribe" || this.ended.has(operation) || this.subscriptions.isWaiting(operation)) return;
    const own = outcomes.find((outcome) => outcome.ingress === ingress && outcome.sequence === sequence);
    check(own !== undefined, "a subscribe has an outcome", () => JSON.stringify(command));
    if (own.result?.type === "error") return;
    const { queue, acks: receipts } = command;
    const ends = own.result?.type === "partlyAcked" ? own.result.ends : receipts.map(() => "done" as const);
    this.settles({ type: "settle", queue, receipts, settlement: { type: "ack" } }, ends, nowMs);
    this.subscriptions.begins(operation, command);
    if (command.held !== undefined) this.resumes(command, machine);
  }

  private resumes(resume: Subscribe, machine: ShardMachine): void {
    for (const live of this.live.values()) {
      if (live.queue !== resume.queue || live.inFlight === undefined) continue;
      const asked = this.asked.get(live.inFlight.operation);
      const owner = asked?.type === "subscribe" ? asked : undefined;
      if (this.subscriptions.resumes(resume, { ...live, message: live.number }, owner, machine))
        live.inFlight = undefined;
    }
  }

  private ends(
    operation: number,
    command: ShardCommand,
    result: ShardResult,
    own: ShardEnvelope | undefined,
    nowMs: number,
    machine: ShardMachine,
  ): void {
    if (command.type === "numbered") {
      if (this.requestIds.answered(command.id, result))
        this.ends(operation, command.command, result, own, nowMs, machine);
      return;
    }
    const isReceived = result.type === "received" || result.type === "partlyAcked";
    if (command.type === "subscribe")
      this.subscriptions.ends(operation, command, isReceived ? result.messages.length : 0);
    if (result.type === "error") return;
    const key = own?.idempotencyKey;
    // A retry returns the first result and has no effect.
    if (key !== undefined && this.keys.has(key)) return;
    if (key !== undefined) this.keys.add(key);
    if (this.stores.executed(command, result, nowMs)) this.admitsEffects(nowMs, machine);
    else if (command.type === "jobs" && result.type === "jobResults")
      this.jobs.executed(command.commands, result.bytes);
    else if (command.type === "publish" && result.type === "published") this.publishes(command, result, nowMs);
    else if (command.type === "send" && result.type === "published") {
      const isRight = this.retentions.has(command.queue) === result.messages.length > 0;
      check(isRight, "U1 only a queue with a record takes a send", () => command.queue);
      this.publishes(command, result, nowMs);
    } else if (
      (command.type === "receive" || command.type === "receiveSqs" || command.type === "subscribe") &&
      isReceived
    ) {
      for (const taken of result.messages)
        this.delivers(operation, command, taken, nowMs + result.visibilityMs, nowMs, machine);
    } else if (command.type === "settle" && result.type === "settled") this.settles(command, result.ends, nowMs);
    else if (command.type === "giveBack") {
      for (const receipt of command.receipts) {
        const message = this.current(receipt);
        if (message !== undefined) message.inFlight = undefined;
      }
    } else if (command.type === "redrive") this.redriven(command.queue);
    else if (command.type === "purge" && result.type === "counted") this.purges(command.queue, result.count, machine);
    else if (command.type === "ackLate" && result.type === "settled") this.acksLate(command, result.ends);
    else if (result.type === "counted") this.counts(command, result.count, machine);
  }

  private counts(command: ShardCommand, count: number, machine: ShardMachine): void {
    if (command.type === "setRecord") {
      const { queue, record } = command;
      // The workload only creates a queue's record and never updates one, so the command succeeds only if there is
      // none.
      check(this.retentions.has(queue) === (count === 0), "a queue gets one first record", () => queue);
      this.retentions.set(queue, record.retentionMs);
    } else if (command.type === "dropMoved") {
      const named = command.messages.flatMap(({ message: number, attempt }) => {
        const message = this.live.get(number);
        const isEnded = message?.attempt === attempt && message.inFlight === undefined;
        return isEnded && !this.isOverdue(message, machine) && !machine.queues.message(message.queue, number)
          ? [message]
          : [];
      });
      check(new Set(named).size <= count, "U6 only moved dead letters are dropped", () => `${count} were reported`);
      this.dropped(named);
      this.sqs.moved += count;
    } else if (command.type === "purgeAll" || command.type === "deleteQueue") {
      const { queue } = command;
      const dead = new Set(machine.queues.messages(queue, "dead", 0, ALL).map(({ message }) => message));
      check(dead.size === 0, "a purge of SQS leaves no dead letter", () => queue);
      const gone = [...this.live.values()].filter((message) => message.queue === queue && !dead.has(message.number));
      check(gone.length === count, "a purge reports the right count", () => `${count} of ${gone.length} of ${queue}`);
      this.dropped(gone);
      this.sqs.emptied += count;
      if (command.type === "purgeAll") return;
      this.retentions.delete(queue);
      this.dedupe.deleted(queue);
    }
  }

  /** Treats the messages that effects have added as published. */
  private admitsEffects(nowMs: number, machine: ShardMachine): void {
    for (const { queue, number, message } of this.stores.effects.findEntered(machine, this.lastNumber)) {
      const result = { type: "published", messages: [{ message: number, duplicate: false }] } as const;
      this.publishes({ queue, messages: [message] }, result, nowMs);
    }
    this.stores.count(machine);
  }

  /** A message that a transaction has acked is removed when its delivery ends, in whatever way (rule S3). */
  private forgetHandled(): void {
    for (const message of this.live.values()) if (this.isHandledAndEnded(message)) this.ackedOne(message);
  }

  private isHandledAndEnded({ number, inFlight }: LiveMessage): boolean {
    return inFlight === undefined && this.stores.hasAcked(number);
  }

  private acksLate({ receipts }: Extract<ShardCommand, { type: "ackLate" }>, ends: readonly SettlementResult[]): void {
    for (const [i, receipt] of receipts.entries()) {
      if (ends[i] !== "done") continue;
      const message = this.current(receipt);
      check(message !== undefined, "U1 a late ack spares a later attempt", () => JSON.stringify(receipt));
      if (message.inFlight === undefined) this.sqs.lateAcks++;
      this.ackedOne(message);
    }
  }

  /** Forgets the messages that the machine has dropped because their retention period has ended. */
  private retain(machine: ShardMachine): void {
    if (this.retentions.size === 0) return;
    const gone = [...this.live.values()].filter((message) => {
      const mayGo = message.inFlight === undefined && this.isOverdue(message, machine);
      return mayGo && machine.queues.message(message.queue, message.number) === undefined;
    });
    this.dropped(gone);
    this.sqs.overdue += gone.length;
  }

  private isOverdue({ queue, publishedMs }: LiveMessage, machine: ShardMachine): boolean {
    return publishedMs + (this.retentions.get(queue) ?? Number.POSITIVE_INFINITY) <= machine.leaseTimeMs;
  }

  /** Removes messages that were dropped without an ack, and forgets their dedupe ids. */
  private dropped(messages: readonly LiveMessage[]): void {
    const numbers = messages.map(({ number }) => number);
    for (const number of numbers) {
      this.live.delete(number);
      this.gone.add(number);
    }
    this.dedupe.purged(new Set(numbers));
  }

  private publishes(
    { queue, messages }: Pick<Extract<ShardCommand, { type: "publish" }>, "queue" | "messages">,
    result: Extract<ShardResult, { type: "published" }>,
    nowMs: number,
  ): void {
    for (const [i, { message: number, duplicate }] of result.messages.entries()) {
      const asked = messages[i];
      check(asked !== undefined, "a publish has one result per message", () => `${messages.length} were published`);
      if (asked.dedupeId !== undefined) this.dedupe.published(queue, asked.dedupeId, number, duplicate, nowMs);
      if (duplicate) continue;
      check(number > this.lastNumber, "U1 message numbers rise", () => `${number} comes after ${this.lastNumber}`);
      this.lastNumber = number;
      this.published++;
      const known = {
        number,
        queue,
        body: hashBytes(asked.body),
        group: asked.groupKey,
        redriven: false,
        hasTimedOut: false,
        failures: 0,
        isSuspect: false,
        publishedMs: nowMs,
      };
      this.live.set(number, { ...known, attempt: 0, nonce: 0, inFlight: undefined });
    }
  }

  private delivers(
    operation: number,
    { queue }: Receive,
    taken: TakenMessage,
    untilMs: number,
    nowMs: number,
    machine: ShardMachine,
  ): void {
    const message = this.live.get(taken.message);
    check(!this.stores.hasAcked(taken.message), "S3 an acked message is not delivered again", () => {
      return `message ${taken.message} of ${queue} is delivered after a transaction has acked it`;
    });
    check(message !== undefined && message.queue === queue, "U1 only published, unacked messages are delivered", () => {
      const how = this.gone.has(taken.message) ? "had been acked" : "was never published there";
      return `message ${taken.message} of ${queue} is delivered, but ${how}`;
    });
    check(message.body === hashBytes(taken.body), "a delivery matches its publish", () => `message ${taken.message}`);
    check(taken.attempt > message.attempt, "U1 attempts rise", () => {
      return `message ${taken.message} is delivered as attempt ${taken.attempt} after ${message.attempt}`;
    });
    const { inFlight } = message;
    check(inFlight === undefined || inFlight.untilMs <= nowMs, "U1 no redelivery before the visibility timeout", () => {
      return `message ${taken.message} is delivered at ${nowMs} ms, but is in flight until ${inFlight?.untilMs}`;
    });
    this.inTurn(message, operation, machine);
    this.afterThoseWaiting(message, taken.priority, operation, machine);
    message.releasedBehind = undefined;
    // A redrive resets the failure count, so adopt the machine's.
    if (message.redriven) message.failures = taken.history?.failures ?? 0;
    message.attempt = taken.attempt;
    message.nonce = taken.nonce;
    message.inFlight = { operation, untilMs };
    this.deliveries++;
    this.isolates(message);
  }

  /** Checks, after a delivery, that a worker that holds a message suspected of causing crashes holds no other. */
  private isolates(delivered: LiveMessage): void {
    const worker = this.workerOf(delivered);
    if (!this.subscriptions.hasReported(worker)) return;
    const held = [...this.live.values()].filter((message) => this.workerOf(message) === worker);
    const suspect = held.find(({ isSuspect }) => isSuspect);
    if (suspect !== undefined) this.subscriptions.holdsSuspect(suspect.number, held.length);
  }

  /** Checks that a message group delivers to one receive at a time, in publish order. */
  private inTurn(
    { group, queue, number, attempt, redriven }: LiveMessage,
    operation: number,
    machine: ShardMachine,
  ): void {
    if (group === undefined) return;
    for (const other of this.live.values()) {
      if (other.group !== group || other.queue !== queue || other.number === number) continue;
      if (this.isHandledAndEnded(other)) continue;
      if (other.inFlight?.operation === operation && other.number < number && this.takesRuns(operation)) {
        this.sqs.followers++;
        continue;
      }
      // A *run* is several messages of one group that one receive took. Its oldest message may be delivered again while
      // the later ones are still in flight.
      const isFollower = other.number > number && this.takesRuns(other.inFlight?.operation ?? 0);
      if (isFollower && attempt > 0) continue;
      check(other.inFlight === undefined, "U1 one message per group is in flight", () => {
        return `message ${number} of ${queue} is delivered while ${other.number} of group ${group} is in flight`;
      });
      if (other.number > number || other.redriven || redriven || this.isOverdue(other, machine)) continue;
      const isDead = machine.queues.messages(queue, "dead", 0, ALL).some(({ message }) => message === other.number);
      check(isDead, "U1 a group keeps its order", () => {
        return `message ${number} of ${queue} is delivered before ${other.number} of group ${group}`;
      });
    }
  }

  private takesRuns(operation: number): boolean {
    const asked = this.asked.get(operation);
    return asked?.type === "receiveSqs" && asked.takesRuns;
  }

  /**
   * If an SQS receiver held the message, records the last message published so far. Call before a failed delivery ends.
   */
  private releases(message: LiveMessage): void {
    if (this.asked.get(message.inFlight?.operation ?? 0)?.type === "receiveSqs")
      message.releasedBehind = this.lastNumber;
  }

  /**
   * Checks that a message that an SQS receiver released does not overtake a group that was waiting for its first
   * delivery.
   */
  private afterThoseWaiting(message: LiveMessage, priority: number, operation: number, machine: ShardMachine): void {
    const { queue, number, group, releasedBehind } = message;
    if (releasedBehind === undefined) return;
    const own = [...this.live.values()].filter((other) => other.queue === queue);
    const groups = Map.groupBy(own, (other) => other.group ?? other.number);
    const continuesRun = groups.get(group ?? number)?.some(({ inFlight }) => inFlight?.operation === operation);
    if (continuesRun === true) return;
    for (const [first] of groups.values()) {
      if (first === undefined || first.attempt > 0 || first.number > releasedBehind) continue;
      const found = machine.queues.message(queue, first.number);
      const isPassed =
        found !== undefined && found.state !== "delayed" && found.state !== "dead" && found.priority >= priority;
      check(!isPassed, "U10 a released message goes behind those that wait", () => {
        return `message ${number} of ${queue} is delivered again before ${first.number}`;
      });
    }
  }

  private settles({ receipts, settlement }: Settle, ends: readonly SettlementResult[], nowMs: number): void {
    for (const [i, receipt] of receipts.entries()) {
      const end = ends[i];
      const message = this.current(receipt);
      if (end === "done" || end === "dead") {
        check(message?.inFlight !== undefined, "U1 stale receipts are refused", () => {
          return `${settlement.type} of attempt ${receipt.attempt} of message ${receipt.message} is accepted, but that attempt has ended`;
        });
        if (settlement.type === "nack") this.releases(message);
        if (settlement.type === "extend") message.inFlight.untilMs = nowMs + settlement.visibilityMs;
        else message.inFlight = undefined;
        if (settlement.type === "ack") this.ackedOne(message);
        else if (settlement.type !== "extend") {
          message.failures++;
          message.isSuspect = false;
        }
      } else {
        const inFlight = message?.inFlight;
        check(inFlight === undefined || inFlight.untilMs <= nowMs, "U1 a receipt is valid until its timeout", () => {
          return `${settlement.type} of attempt ${receipt.attempt} of message ${receipt.message} at ${nowMs} ms is ${end}, but the delivery lasts until ${inFlight?.untilMs}`;
        });
      }
    }
  }

  private ackedOne({ number }: LiveMessage): void {
    this.live.delete(number);
    this.gone.add(number);
    this.acked++;
  }

  private purges(queue: string, count: number, machine: ShardMachine): void {
    const dead = new Set(machine.queues.messages(queue, "dead", 0, ALL).map(({ message }) => message));
    const purged = [...this.live.values()].filter((message) => {
      return message.queue === queue && message.inFlight === undefined && !dead.has(message.number);
    });
    check(purged.length === count, "a purge reports the right count", () => `${count} of ${purged.length} of ${queue}`);
    this.dropped(purged);
  }

  /** The result does not say which messages were redriven, so mark all of them. */
  private redriven(queue: string): void {
    for (const message of this.live.values()) {
      if (message.queue !== queue) continue;
      message.redriven = true;
      message.isSuspect = false;
    }
  }

  private givenBack(operation: number): void {
    for (const message of this.live.values())
      if (message.inFlight?.operation === operation) message.inFlight = undefined;
  }

  /** Expires the deliveries that are due. */
  private pass(nowMs: number, machine: ShardMachine): void {
    const held = [...this.live.values()].filter(({ inFlight }) => inFlight !== undefined);
    const workers = held.map((message) => this.workerOf(message));
    for (const [i, message] of held.entries()) {
      if (message.inFlight === undefined || message.inFlight.untilMs > nowMs) continue;
      this.releases(message);
      message.inFlight = undefined;
      message.hasTimedOut = true;
      const hadCompany =
        this.subscriptions.hasReported(workers[i]) && workers.some((other, k) => k !== i && other === workers[i]);
      if (hadCompany) this.subscriptions.counts.timedOutInCompany++;
      this.countsTimeout(message, hadCompany, machine);
    }
  }

  private countsTimeout(message: LiveMessage, hadCompany: boolean, machine: ShardMachine): void {
    const { queue, number } = message;
    const { maxDeliveries } = machine.queues.view(queue).settings;
    const failures = ++message.failures;
    const found = machine.queues.message(queue, number);
    // A message whose retention has ended is gone.
    if (found === undefined) return;
    const isUsedUp = maxDeliveries > 0 && failures >= maxDeliveries;
    check(isUsedUp === (found.deadReason === "deliveries"), "U5 max_deliveries is a bound", () => {
      return `message ${number} of ${queue} is ${found.state} after ${failures} failures of ${maxDeliveries}`;
    });
    if (hadCompany && (failures > 1 || failures + 1 === maxDeliveries)) message.isSuspect = true;
  }

  /** The subscription to which the message is in flight, if any. */
  private workerOf({ inFlight }: LiveMessage): number | undefined {
    const asked = inFlight === undefined ? undefined : this.asked.get(inFlight.operation);
    return asked?.type === "subscribe" ? asked.subscription : undefined;
  }

  /**
   * Whether this request may be waiting because of a *suspect*: a message that may have crashed a worker and must be
   * delivered alone. Only a message that has timed out can be a suspect, and a suspect never delays a worker that holds
   * nothing.
   */
  private mayBeHeldBack({ queue, subscription }: Subscribe): boolean {
    const own = [...this.live.values()].filter((message) => message.queue === queue);
    return own.some(({ hasTimedOut }) => hasTimedOut) && own.some((message) => this.workerOf(message) === subscription);
  }

  /** The message, if the receipt is for its latest attempt. */
  private current({ message: number, attempt, nonce }: DeliveryId): LiveMessage | undefined {
    const message = this.live.get(number);
    return message?.attempt === attempt && message.nonce === nonce ? message : undefined;
  }
}

/** Whether the machine refused this copy of an operation, so that another copy may still execute. */
function isUnexecuted(result: ShardResult): boolean {
  if (result.type !== "error") return false;
  return result.code === "stale_operation" || (result.code === "limit" && result.limit === "maxOperationWindow");
}

interface First {
  readonly number: number;
  readonly atMs: number;
}

/** Checks that a dedupe id yields one message per window, unless it is purged. Assumes the default window. */
class DedupeChecks {
  private readonly firsts = new Map<string, First>();

  /** @param nowMs lease time */
  published(queue: string, id: string, number: number, duplicate: boolean, nowMs: number): void {
    const key = `${queue}\n${id}`;
    const first = this.firsts.get(key);
    if (duplicate) {
      check(first?.number === number, "a duplicate returns the original message", () => {
        return `${id} of ${queue} maps to message ${number}, but was ${first?.number ?? "never published"}`;
      });
      return;
    }
    check(
      first === undefined || nowMs >= first.atMs + DEFAULT_SETTINGS.dedupeWindowMs,
      "a dedupe id yields one message",
      () => {
        return `${id} of ${queue} is published as ${number}, but already exists as ${first?.number}`;
      },
    );
    this.firsts.set(key, { number, atMs: nowMs });
  }

  deleted(queue: string): void {
    for (const key of this.firsts.keys()) if (key.startsWith(`${queue}\n`)) this.firsts.delete(key);
  }

  purged(numbers: ReadonlySet<number>): void {
    for (const [key, { number }] of this.firsts) if (numbers.has(number)) this.firsts.delete(key);
  }
}
