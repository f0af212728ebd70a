import { CORRECTIONS_LEVEL, LEVEL_0_4, LEVEL_0_8, WORKER_LEVEL } from "../../../support/levels.ts";
import { backOffMs, deliveryNonce } from "../../../../src/core/queue/back-off.ts";
import type { ShardCommand } from "../../../../src/core/shard/commands.ts";
import type { DeliveryId } from "../../../../src/core/queue/fields.ts";
import type { ShardResult } from "../../../../src/core/shard/results.ts";
import type { TakenMessage } from "../../../../src/core/queue/results.ts";
import { DEFAULT_SETTINGS } from "../../../../src/core/queue/settings.ts";
import type { ShardLimits } from "../../../../src/core/shard/state.ts";
import type { QueueSettings } from "../../../../src/core/queue/queue-settings.ts";
import type { MessageState, NewMessage, SettlementResult } from "../../../../src/core/queue/types.ts";

// A reference model of the queue: one array of messages and linear scans. It is slow, but easy to verify.

interface ModelMessage {
  readonly number: number;
  readonly queue: string;
  readonly body: Uint8Array;
  readonly priority: number;
  readonly groupKey: string | undefined;
  readonly publishedAtMs: number;
  expiresAtMs: number;
  state: MessageState;
  attempt: number;
  failures: number;
  nonce: number;
  dueAtMs: number;
  takenBy: number;
  /** The subscription of its latest delivery, or 0. */
  worker: number;
  isSuspect: boolean;
  reason: string | undefined;
  /** The order in which it first became ready, which is its position in its group; 0 until then. */
  turn: number;
  /** The order in which it was dead-lettered. */
  died: number;
  /** When its retention began, and whether it has ended. */
  keptSinceMs: number;
  isOverdue: boolean;
  /** In flight, it holds back even the older messages of its group, which a redrive has put behind it. */
  leads?: boolean;
  /** Whether its latest delivery went to SQS, and the number that orders it since that delivery failed. */
  isWithSqs?: boolean;
  place?: number | undefined;
  firstReceivedAtMs?: number;
  /** The number that orders it since a redrive has restarted its retention. */
  rank?: number | undefined;
}

interface ModelReceiver {
  readonly type: string;
  readonly sequence: number;
  readonly queue: string;
  readonly max: number;
  readonly visibilityMs: number | undefined;
  readonly nonce: number;
  readonly deadlineMs: number;
  readonly subscription?: number;
  readonly takesRuns?: boolean;
}

interface ModelQueue {
  settings: QueueSettings;
  paused: boolean;
  /** Undefined without a record. */
  retentionMs?: number | undefined;
  hasTarget?: boolean;
  /** State of the legacy rate limiter. */
  arrivalUs: number;
  /** Delivery times within the rate limit's interval. */
  given: number[];
  readonly dedupe: Map<string, { readonly message: number; readonly untilMs: number }>;
}

/** The model does not know versions. Any other version above 0 stands for the present one. */
export const STALE_VERSION = Number.MAX_SAFE_INTEGER;

type Told = (sequence: number, result: ShardResult | undefined) => void;

export class Model {
  nowMs = 0;
  private lastNumber = 0;
  private turns = 0;
  private deaths = 0;
  messages: ModelMessage[] = [];
  private receivers: ModelReceiver[] = [];
  /** From lease time to the wall time of the latest publish, or 0 if that is not ahead. */
  private clockOffsetMs = 0;
  private readonly queues = new Map<string, ModelQueue>();
  /** The reported capacities, by subscription. Subscriptions differ across queues, and never resume. */
  private readonly capacities = new Map<number, number>();
  private readonly isCorrected: boolean;
  /** How often a suspect was delivered alone. */
  isolations = 0;
  /** How often each feature of `SQS_LEVEL` had an effect. */
  readonly effects = { followers: 0, returnsToRun: 0, lateAcks: 0, overdue: 0, moved: 0, released: 0 };
  private readonly cancelled = new Set<number>();
  /** The queues changed in this step. Only their receivers are served. */
  private readonly touched = new Set<string>();

  constructor(
    private readonly bounds: ShardLimits,
    private readonly told: Told,
    private readonly level: number,
  ) {
    this.isCorrected = level >= CORRECTIONS_LEVEL;
  }

  queue(name: string): ModelQueue {
    let queue = this.queues.get(name);
    if (queue === undefined) {
      queue = { settings: DEFAULT_SETTINGS, paused: false, arrivalUs: 0, given: [], dedupe: new Map() };
      this.queues.set(name, queue);
    }
    return queue;
  }

  apply(sequence: number, command: ShardCommand): void {
    if (this.cancelled.has(sequence)) this.told(sequence, { type: "error", code: "cancelled" });
    else {
      const result = this.execute(sequence, command);
      this.told(sequence, result);
    }
    this.fill();
  }

  /** Applies a time entry. A queue has one timer for its delays and expiries, set to the earliest of them. */
  pass(nowMs: number): void {
    this.nowMs = nowMs;
    for (const end of this.due()) end();
    for (const { dedupe } of this.queues.values()) {
      for (const [id, { untilMs }] of dedupe) if (untilMs <= nowMs) dedupe.delete(id);
    }
    // Touch every queue: rate-limited ones had a timer, and the others have nothing for their receivers.
    for (const name of this.queues.keys()) this.touched.add(name);
    const over = this.receivers.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    this.receivers = this.receivers.filter((each) => !over.includes(each));
    for (const receiver of over) this.told(receiver.sequence, this.nothingFor(receiver));
    this.fill();
  }

  where(queue: string, state: MessageState): ModelMessage[] {
    const found = this.messages.filter((message) => message.queue === queue && message.state === state);
    return state === "dead" ? found.sort((a, b) => a.died - b.died) : found.sort((a, b) => a.number - b.number);
  }

  private execute(sequence: number, command: ShardCommand): ShardResult | undefined {
    const isOfMessages = ["giveBack", "settle", "cancel", "ackLate", "setRecord"].includes(command.type);
    if (!isOfMessages && "queue" in command) this.touched.add(command.queue);
    switch (command.type) {
      case "publish":
        return {
          type: "published",
          messages: command.messages.map((each) => this.publish(command.queue, each, command.wallMs)),
        };
      case "receive":
      case "receiveRuns":
      case "receiveSqs":
        return this.receive({ ...command, sequence, deadlineMs: this.nowMs + command.waitMs }, command.waitMs);
      case "subscribe":
        if (command.report !== undefined) this.capacities.set(command.subscription, command.report.capacity);
        this.fill(false);
        return this.receive({ ...command, sequence, deadlineMs: this.nowMs + command.waitMs }, command.waitMs);
      case "giveBack":
        return this.giveBack(command);
      case "settle":
        return { type: "settled", ends: command.receipts.map((receipt) => this.settle(command, receipt)) };
      case "cancel":
        this.cancel(command.sequence);
        return { type: "cancelled" };
      case "configure":
        return { type: "configured", settings: this.configure(command.queue, command.changes) };
      case "pause":
        this.queue(command.queue).paused = command.paused;
        return { type: "done" };
      case "purge": {
        const states: readonly MessageState[] = command.part === "live" ? ["ready", "delayed"] : ["dead"];
        const gone = this.messages.filter(({ queue, state }) => queue === command.queue && states.includes(state));
        this.drop(gone);
        return { type: "counted", count: gone.length };
      }
      case "dropMessage": {
        const message = this.find(command);
        if (message === undefined) return { type: "single", end: "not_found" };
        if (message.state === "in_flight") return { type: "single", end: "in_flight" };
        this.drop([message]);
        return { type: "single", end: "done" };
      }
      case "promoteMessage":
      case "deadLetterMessage": {
        const message = this.find(command);
        if (message === undefined || message.state === "dead") return { type: "single", end: "not_found" };
        if (message.state === "in_flight") return { type: "single", end: "in_flight" };
        if (command.type === "deadLetterMessage") {
          message.reason ??= "moved to the dead letters by hand";
          this.deadLetter(message);
        } else if (message.state === "delayed") this.makeReady(message);
        return { type: "single", end: "done" };
      }
      case "redriveMessage": {
        const message = this.find(command);
        if (message === undefined) return { type: "single", end: "not_found" };
        if (message.state !== "dead") return { type: "single", end: "not_dead" };
        this.revive(message);
        return { type: "single", end: "done" };
      }
      case "redrive": {
        const back = this.where(command.queue, "dead").slice(0, command.max);
        for (const message of back) this.revive(message);
        return { type: "counted", count: back.length };
      }
      default:
        return this.executeForSqs(command);
    }
  }

  private executeForSqs(command: ShardCommand): ShardResult {
    switch (command.type) {
      case "setRecord":
        return { type: "counted", count: this.setRecord(command) ? 1 : 0 };
      case "send": {
        const messages = this.queue(command.queue).retentionMs === undefined ? [] : command.messages;
        return { type: "published", messages: messages.map((each) => this.send(command.queue, each, command.wallMs)) };
      }
      case "purgeAll":
      case "deleteQueue": {
        const isWhole = command.type === "deleteQueue";
        const gone = this.messages.filter(
          ({ queue, state }) => queue === command.queue && (isWhole || this.level >= LEVEL_0_4 || state !== "dead"),
        );
        this.drop(gone);
        if (isWhole) this.queues.delete(command.queue);
        return { type: "counted", count: gone.length };
      }
      case "ackLate":
        return { type: "settled", ends: command.receipts.map((receipt) => this.ackLate(command.queue, receipt)) };
      case "dropMoved": {
        const dead = this.where(command.queue, "dead");
        const end = dead.findIndex(({ number, attempt }) => {
          return !command.messages.some((moved) => moved.message === number && moved.attempt === attempt);
        });
        const gone = end === -1 ? dead : dead.slice(0, end);
        this.drop(gone);
        this.effects.moved += gone.length;
        return { type: "counted", count: gone.length };
      }
      default:
        throw new Error(`the model does not support ${command.type}`);
    }
  }

  private configure(name: string, changes: Partial<QueueSettings>): QueueSettings {
    const queue = this.queue(name);
    const before = queue.settings;
    queue.settings = { ...before, ...changes };
    queue.arrivalUs = Math.min(queue.arrivalUs, (this.nowMs + queue.settings.rateIntervalMs) * 1000);
    // Deliveries within the old interval still count.
    queue.given = queue.given.filter((atMs) => atMs > this.nowMs - before.rateIntervalMs);
    if (queue.settings.rateLimit === 0) queue.given = [];
    return queue.settings;
  }

  private setRecord({ queue: name, version, record, changes }: Extract<ShardCommand, { type: "setRecord" }>): boolean {
    const queue = this.queue(name);
    if (version === STALE_VERSION || (version === 0) !== (queue.retentionMs === undefined)) return false;
    for (const message of this.messages) {
      if (message.queue !== name || (queue.retentionMs ?? 0) > 0) continue;
      message.keptSinceMs = this.nowMs;
      message.isOverdue = false;
    }
    queue.retentionMs = record.retentionMs;
    const strands = this.level >= LEVEL_0_4 && queue.hasTarget === true && record.deadLetterQueue === undefined;
    if (strands) for (const message of this.where(name, "dead")) this.reinstate(message);
    queue.hasTarget = record.deadLetterQueue !== undefined;
    this.configure(name, changes);
    this.touched.add(name);
    return true;
  }

  /** A dead letter goes before the later messages of its group that are ready. */
  private reinstate(message: ModelMessage): void {
    this.markLead(message);
    const ready = this.members(message, "ready");
    const isLater = (other: ModelMessage | undefined): boolean => (other?.number ?? 0) > message.number;
    const isLast = !isLater(ready.at(-1)) && !(isLater(ready[0]) && this.isTurn(ready[0]!));
    const place = isLast ? ready.length : ready.findIndex(isLater);
    for (const each of ready.toSpliced(place, 0, message)) each.turn = ++this.turns;
    this.makeReady(message);
  }

  private markLead(joining: ModelMessage): void {
    const [oldest] = this.members(joining, "in_flight").sort((a, b) => a.number - b.number);
    if (oldest !== undefined && !this.hasWaitingHead(joining)) oldest.leads = true;
  }

  private hasWaitingHead(message: ModelMessage): boolean {
    const others = [...this.members(message, "ready"), ...this.members(message, "delayed")];
    return others.some((other) => other.turn > 0 && this.isTurn(other));
  }

  private ackLate(queue: string, receipt: DeliveryId): SettlementResult {
    const end = this.settle({ type: "settle", queue, receipts: [], settlement: { type: "ack" } }, receipt);
    const message = this.find({ queue, message: receipt.message });
    if (message?.attempt !== receipt.attempt || !["ready", "delayed"].includes(message.state)) return end;
    this.messages = this.messages.filter((each) => each !== message);
    this.touched.add(queue);
    this.effects.lateAcks += 1;
    return "done";
  }

  /** Drops the deliverable messages whose retention has ended. */
  private retain(queue: string): void {
    const { retentionMs = 0 } = this.queue(queue);
    if (retentionMs === 0) return;
    for (const message of this.messages) {
      if (message.queue === queue && message.keptSinceMs + retentionMs <= this.nowMs) message.isOverdue = true;
    }
    for (;;) {
      const gone = this.where(queue, "ready").filter((message) => message.isOverdue && this.isTurn(message));
      if (gone.length === 0) return;
      this.drop(gone);
      this.effects.overdue += gone.length;
    }
  }

  /** The other members of the message's group in this state, in their order. */
  private members(message: ModelMessage, state: MessageState): ModelMessage[] {
    const { queue, groupKey } = message;
    if (groupKey === undefined || this.queue(queue).retentionMs === undefined) return [];
    const found = this.where(queue, state).filter((other) => other !== message && other.groupKey === groupKey);
    return found.sort((a, b) => a.turn - b.turn);
  }

  /** In a queue with a record, a message returns behind the older ones that have returned. @returns whether it waits */
  private returnToRun(message: ModelMessage): boolean {
    const waiting = this.members(message, "ready");
    let place = 0;
    while (place < waiting.length && waiting[place]!.attempt > 0 && waiting[place]!.number < message.number) place++;
    const isAhead = (other: ModelMessage): boolean => this.level < LEVEL_0_4 || other.number < message.number;
    const waits = place > 0 || this.members(message, "in_flight").some(isAhead) || this.hasWaitingHead(message);
    if (waiting.length > 0 || waits) for (const each of waiting.toSpliced(place, 0, message)) each.turn = ++this.turns;
    if (waits) this.effects.returnsToRun += 1;
    return waits;
  }

  private giveBack({ queue, receipts }: Extract<ShardCommand, { type: "giveBack" }>): ShardResult {
    const ends = receipts.map((receipt) => {
      const message = this.out(queue, receipt);
      if (typeof message === "string") return message;
      this.requeue(message, 0);
      return message.state === "dead" ? "dead" : "done";
    });
    return this.level >= WORKER_LEVEL && ends.includes("dead") ? { type: "settled", ends } : { type: "done" };
  }

  private find({ queue, message }: { queue: string; message: number }): ModelMessage | undefined {
    return this.messages.find((each) => each.queue === queue && each.number === message);
  }

  private drop(gone: readonly ModelMessage[]): void {
    this.messages = this.messages.filter((message) => !gone.includes(message));
    if (!this.isCorrected) return;
    for (const { queue, number } of gone) {
      const { dedupe } = this.queue(queue);
      for (const [id, { message }] of dedupe) if (message === number) dedupe.delete(id);
    }
  }

  private revive(message: ModelMessage): void {
    this.markLead(message);
    message.failures = 0;
    message.turn = 0;
    message.reason = undefined;
    if (this.level >= LEVEL_0_8 && (this.queue(message.queue).retentionMs ?? 0) > 0) {
      Object.assign(message, { rank: ++this.lastNumber, keptSinceMs: this.nowMs, isOverdue: false });
    }
    this.makeReady(message);
  }

  private send(queue: string, news: NewMessage, wallMs: number) {
    const ahead = this.where(queue, "delayed").filter(
      ({ groupKey, attempt }) => groupKey !== undefined && groupKey === news.groupKey && attempt === 0,
    );
    const delayMs = Math.max(news.delayMs, ...ahead.map(({ dueAtMs }) => Math.max(1, dueAtMs - this.nowMs)));
    return this.publish(queue, { ...news, delayMs }, wallMs);
  }

  private publish(queue: string, news: NewMessage, wallMs: number) {
    this.clockOffsetMs = Math.max(0, wallMs - this.nowMs);
    const { settings, dedupe } = this.queue(queue);
    const known = news.dedupeId === undefined ? undefined : dedupe.get(news.dedupeId);
    if (known !== undefined) return { message: known.message, duplicate: true };
    const ofQueue = settings.expiresMs > 0 && this.isCorrected ? settings.expiresMs + news.delayMs : settings.expiresMs;
    const expiresMs = news.expiresMs > 0 ? news.expiresMs : ofQueue;
    const message: ModelMessage = {
      number: ++this.lastNumber,
      queue,
      body: news.body,
      priority: news.priority,
      groupKey: news.groupKey,
      publishedAtMs: wallMs,
      expiresAtMs: expiresMs > 0 ? this.nowMs + expiresMs : 0,
      state: "ready" as const,
      attempt: 0,
      failures: 0,
      nonce: 0,
      dueAtMs: 0,
      takenBy: 0,
      worker: 0,
      isSuspect: false,
      turn: 0,
      died: 0,
      keptSinceMs: this.nowMs,
      isOverdue: false,
      reason: undefined,
    };
    this.messages.push(message);
    if (news.delayMs > 0) this.delay(message, news.delayMs);
    else this.makeReady(message);
    if (news.dedupeId !== undefined && settings.dedupeWindowMs > 0) {
      dedupe.set(news.dedupeId, { message: message.number, untilMs: this.nowMs + settings.dedupeWindowMs });
    }
    return { message: message.number, duplicate: false };
  }

  private makeReady(message: ModelMessage): void {
    this.touched.add(message.queue);
    message.state = "ready";
    if (message.turn === 0) message.turn = ++this.turns;
  }

  private delay(message: ModelMessage, delayMs: number): void {
    this.touched.add(message.queue);
    message.state = "delayed";
    message.dueAtMs = this.nowMs + delayMs;
  }

  /** The message of a group that became ready first blocks the others, and so does one in flight, unless it followed it. */
  private isTurn({ queue, groupKey, turn, attempt, number }: ModelMessage): boolean {
    if (groupKey === undefined) return true;
    const follows = (other: ModelMessage): boolean =>
      this.level >= LEVEL_0_4 && other.leads !== true && attempt > 0 && other.number > number;
    return !this.messages.some((other) => {
      return (
        other.queue === queue &&
        other.groupKey === groupKey &&
        other.state !== "dead" &&
        other.turn > 0 &&
        (other.state === "in_flight" ? !follows(other) : other.turn < turn)
      );
    });
  }

  private next(queue: string): ModelMessage | undefined {
    const ready = this.where(queue, "ready").filter((message) => this.isTurn(message));
    return ready.sort(
      (a, b) => b.priority - a.priority || (a.place ?? a.rank ?? a.number) - (b.place ?? b.rank ?? b.number),
    )[0];
  }

  private receive(receiver: ModelReceiver, waitMs: number): ShardResult | undefined {
    this.touched.add(receiver.queue);
    const taken = this.firstInLine(receiver.queue) !== undefined ? undefined : this.takeUpTo(receiver);
    if (taken !== undefined) return taken;
    if (waitMs > 0) {
      this.receivers.push(receiver);
      return undefined;
    }
    return this.nothingFor(receiver);
  }

  private nothingFor({ queue, visibilityMs }: ModelReceiver): ShardResult {
    return { type: "received", visibilityMs: visibilityMs ?? this.queue(queue).settings.visibilityMs, messages: [] };
  }

  private holdsSeveral(subscription: number | undefined): boolean {
    return (this.capacities.get(subscription ?? 0) ?? 1) > 1;
  }

  /** A suspect and another message never share a worker (rule U5). */
  private isHeldBack({ queue, subscription }: ModelReceiver): boolean {
    const held = this.where(queue, "in_flight").filter(({ worker }) => worker === subscription);
    if (!this.holdsSeveral(subscription) || held.length === 0) return false;
    return this.next(queue)?.isSuspect === true || (held.length === 1 && held[0]!.isSuspect);
  }

  private firstInLine(queue: string): ModelReceiver | undefined {
    return this.receivers.find((receiver) => receiver.queue === queue && !this.isHeldBack(receiver));
  }

  private mayDeliver(name: string, next: ModelMessage | undefined = this.next(name)): boolean {
    const queue = this.queues.get(name);
    if (queue === undefined || queue.paused || !this.hasAllowance(queue) || next === undefined) return false;
    const { maxInFlight } = queue.settings;
    return maxInFlight === 0 || this.where(name, "in_flight").length < maxInFlight;
  }

  /** @param isLast whether the entry ends with this */
  private fill(isLast = true): void {
    for (const queue of this.touched) {
      if (isLast) this.retain(queue);
      for (let first = this.firstInLine(queue); first && this.mayDeliver(queue); first = this.firstInLine(queue)) {
        const mustAskAgain = this.holdsSeveral(first.subscription) && this.next(queue)!.isSuspect;
        const result = mustAskAgain ? this.nothingFor(first) : this.takeUpTo(first);
        this.receivers.splice(this.receivers.indexOf(first), 1);
        this.told(first.sequence, result);
      }
    }
    this.touched.clear();
  }

  private takeUpTo(receiver: ModelReceiver): ShardResult | undefined {
    const messages: TakenMessage[] = [];
    const queue = this.queues.get(receiver.queue);
    if (queue === undefined) return undefined;
    const visibilityMs = receiver.visibilityMs ?? queue.settings.visibilityMs;
    let bytes = 0;
    let follower: ModelMessage | undefined;
    while (messages.length < receiver.max && bytes < this.bounds.maxReceiveBytes) {
      const { settings } = queue;
      if (!this.mayDeliver(receiver.queue, follower) || this.isHeldBack(receiver)) break;
      if (follower !== undefined) this.effects.followers += 1;
      const message = follower ?? this.next(receiver.queue)!;
      const [behind] = (receiver.takesRuns ?? receiver.type === "receiveRuns") ? this.members(message, "ready") : [];
      message.leads = follower === undefined;
      const isBetween = ({ number }: ModelMessage): boolean => number > message.number && number < behind!.number;
      const isNext = behind !== undefined && behind.number > message.number;
      follower = isNext && !this.members(message, "in_flight").some(isBetween) ? behind : undefined;
      if (message.isSuspect && this.holdsSeveral(receiver.subscription)) this.isolations += 1;
      message.worker = receiver.subscription ?? 0;
      message.attempt += 1;
      if (message.place !== undefined) this.effects.released += 1;
      message.place = undefined;
      message.isWithSqs = receiver.type === "receiveSqs";
      if (message.isWithSqs && this.level >= LEVEL_0_8) {
        const wallMs = this.clockOffsetMs === 0 ? 0 : this.nowMs + this.clockOffsetMs;
        message.firstReceivedAtMs ??= Math.max(message.publishedAtMs, wallMs);
      }
      message.nonce = deliveryNonce(receiver.nonce, message.number);
      message.state = "in_flight";
      message.dueAtMs = this.nowMs + visibilityMs;
      message.takenBy = receiver.sequence;
      if (settings.rateLimit > 0) queue.given.push(this.nowMs);
      if (settings.rateLimit > 0) queue.arrivalUs = Math.max(queue.arrivalUs, this.nowMs * 1000) + stepUs(settings);
      bytes += message.body.length;
      const { number, attempt, failures, nonce, body, priority, groupKey, publishedAtMs } = message;
      const history = this.level >= WORKER_LEVEL ? { failures, isLastAttempt: this.isLast(message) } : undefined;
      const times = { publishedAtMs, firstReceivedAtMs: message.firstReceivedAtMs };
      messages.push({ message: number, attempt, nonce, body, priority, groupKey, ...times, history });
    }
    return messages.length === 0 ? undefined : { type: "received", visibilityMs, messages };
  }

  private hasAllowance({ settings, arrivalUs, given }: ModelQueue): boolean {
    if (settings.rateLimit === 0) return true;
    if (this.isCorrected) {
      return given.filter((atMs) => atMs > this.nowMs - settings.rateIntervalMs).length < settings.rateLimit;
    }
    return arrivalUs + stepUs(settings) <= this.nowMs * 1000 + settings.rateLimit * stepUs(settings);
  }

  private out(
    queue: string,
    receipt: { message: number; attempt: number; nonce: number },
  ): ModelMessage | SettlementResult {
    const message = this.messages.find(({ number, state }) => number === receipt.message && state === "in_flight");
    if (message === undefined) return receipt.message <= this.lastNumber ? "stale_attempt" : "unknown_receipt";
    if (message.queue !== queue || receipt.attempt > message.attempt) return "unknown_receipt";
    return receipt.attempt === message.attempt && receipt.nonce === message.nonce ? message : "stale_attempt";
  }

  private settle(
    { queue, settlement }: Extract<ShardCommand, { type: "settle" }>,
    receipt: { message: number; attempt: number; nonce: number },
  ): SettlementResult {
    const message = this.out(queue, receipt);
    if (typeof message === "string") return message;
    this.touched.add(queue);
    if (settlement.type === "nack") {
      message.reason = settlement.reason ?? message.reason;
      message.isSuspect = false;
      return this.fail(message, settlement.delayMs);
    }
    if (settlement.type === "deadLetter") {
      message.reason = settlement.reason;
      message.failures += 1;
      this.deadLetter(message);
      return "dead";
    }
    if (settlement.type === "extend") message.dueAtMs = this.nowMs + settlement.visibilityMs;
    else this.messages = this.messages.filter((each) => each !== message);
    return "done";
  }

  private cancel(sequence: number): void {
    const waiting = this.receivers.find((receiver) => receiver.sequence === sequence);
    if (waiting !== undefined) {
      this.touched.add(waiting.queue);
      this.receivers = this.receivers.filter((receiver) => receiver.sequence !== sequence);
      this.told(sequence, { type: "error", code: "cancelled" });
      return;
    }
    for (const message of this.messages) {
      if (message.takenBy === sequence && message.state === "in_flight") this.requeue(message, 0);
    }
    this.cancelled.add(sequence);
  }

  private isLast({ queue, failures }: ModelMessage): boolean {
    const { maxDeliveries } = this.queue(queue).settings;
    return maxDeliveries > 0 && failures >= maxDeliveries - 1;
  }

  private timeOut(message: ModelMessage): void {
    const hadCompany = this.holdsSeveral(message.worker) && !message.isSuspect;
    if (this.level >= LEVEL_0_4) {
      this.fail(message, 0);
      const isAlive = message.state !== "dead";
      if (isAlive && hadCompany && (message.failures > 1 || this.isLast(message))) message.isSuspect = true;
      return;
    }
    const isSpared = hadCompany && this.isLast(message);
    if (isSpared || (hadCompany && message.failures > 0)) message.isSuspect = true;
    if (isSpared) this.requeue(message, 0);
    else this.fail(message, 0);
  }

  private fail(message: ModelMessage, delayMs: number | undefined): SettlementResult {
    const { settings } = this.queue(message.queue);
    message.failures += 1;
    if (settings.maxDeliveries > 0 && message.failures >= settings.maxDeliveries) {
      this.deadLetter(message);
      return "dead";
    }
    if (message.isWithSqs === true) message.place = ++this.lastNumber;
    this.requeue(message, delayMs ?? backOffMs(settings, message.failures, message.number, message.attempt));
    return this.where(message.queue, "dead").includes(message) ? "dead" : "done";
  }

  private requeue(message: ModelMessage, delayMs: number): void {
    if (message.expiresAtMs > 0 && message.expiresAtMs <= this.nowMs) this.deadLetter(message);
    else if (!this.returnToRun(message) && delayMs > 0) this.delay(message, delayMs);
    else this.makeReady(message);
  }

  private deadLetter(message: ModelMessage): void {
    this.touched.add(message.queue);
    message.state = "dead";
    message.isSuspect = false;
    message.place = undefined;
    message.rank = undefined;
    message.died = ++this.deaths;
    message.expiresAtMs = 0;
  }

  /** The due events, earliest first. Each delivery is one event; a queue's delays and expiries together are another. */
  private due(): (() => void)[] {
    const ends: { readonly atMs: number; readonly rank: number; readonly order: number; readonly end: () => void }[] =
      [];
    for (const message of this.messages) {
      if (message.state !== "in_flight" || message.dueAtMs > this.nowMs) continue;
      ends.push({ atMs: message.dueAtMs, rank: 0, order: message.number, end: () => this.timeOut(message) });
    }
    for (const [order, name] of [...this.queues.keys()].entries()) {
      const dates = this.messages.flatMap(({ queue, state, dueAtMs, expiresAtMs }) => {
        if (queue !== name || (state !== "delayed" && state !== "ready")) return [];
        return [...(state === "delayed" ? [dueAtMs] : []), ...(expiresAtMs > 0 ? [expiresAtMs] : [])];
      });
      const atMs = Math.min(...dates);
      if (atMs <= this.nowMs) ends.push({ atMs, rank: 1, order, end: () => this.endOf(name) });
    }
    ends.sort((a, b) => a.atMs - b.atMs || a.rank - b.rank || a.order - b.order);
    return ends.map(({ end }) => end);
  }

  private endOf(name: string): void {
    const ofQueue = (): ModelMessage[] => this.messages.filter(({ queue }) => queue === name);
    const delayed = ofQueue().filter(({ state, dueAtMs }) => state === "delayed" && dueAtMs <= this.nowMs);
    for (const message of delayed.sort((a, b) => a.dueAtMs - b.dueAtMs || a.number - b.number)) this.makeReady(message);
    const over = ofQueue().filter(({ state, expiresAtMs }) => {
      return (state === "ready" || state === "delayed") && expiresAtMs > 0 && expiresAtMs <= this.nowMs;
    });
    for (const message of over.sort((a, b) => a.expiresAtMs - b.expiresAtMs || a.number - b.number))
      this.deadLetter(message);
  }
}

function stepUs({ rateIntervalMs, rateLimit }: QueueSettings): number {
  return Math.max(1, Math.floor((rateIntervalMs * 1000) / rateLimit));
}
