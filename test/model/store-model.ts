/*
 * A model of the acks and the outbox of stores (rules S3, S4) on two shards. Shard 0 has a store and the queue of the
 * same name. The targets are queues in either shard, and each has room for one message.
 *
 * Nothing is ever taken back. Every receipt that was issued can be used at any later time, even after a restore, so the
 * model needs no workers. Every command that a leader could have sent stays in the network, and can arrive any number of
 * times, so it needs no leaders, elections or losses either.
 */
import { EPOCH_MS, numberAt } from "../../src/core/machine/clock-numbers.ts";
import type { DeliveryId } from "../../src/core/queue/fields.ts";
import type { Settlement } from "../../src/core/queue/types.ts";
import type { ShardCommand } from "../../src/core/shard/commands.ts";
import type { StoreOperation } from "../../src/core/stores/fields.ts";
import { check } from "../../src/sim/checks/violation.ts";
import { message, subscribing } from "../unit/core/queue/harness.ts";
import type { Model, Step } from "./explore.ts";
import { type Action, asking, type Shard, ShardStates } from "./shard-states.ts";

const SHARD_OF = { near: 0, far: 1, other: 1 } as const;
type Target = keyof typeof SHARD_OF;
type Consumer = "worker" | "webhook" | "receive";

export interface StoreModelOptions {
  /** The messages in the store's queue, all of one group, and how often they may be delivered in total. */
  readonly messages: number;
  readonly deliveries: number;
  readonly consumers: readonly Consumer[];
  /** The transactions without an ack. */
  readonly commits: number;
  /** Each transaction has an effect for one of these, if there are any. */
  readonly targets: readonly Target[];
  readonly restores: number;
}

/** What a backup restores, with the model's own record of what has happened up to then. */
interface Durable {
  readonly shards: readonly [Shard, Shard];
  /** The effects in commit order, as `TARGET/NUMBER`, and those that have entered their targets. */
  readonly committed: readonly string[];
  readonly entered: readonly string[];
  /** The indexes of the deliveries that have not ended, and of those that a transaction has acked. */
  readonly current: readonly number[];
  readonly acked: readonly number[];
}

interface Receipt extends DeliveryId {
  /** Its place among all receipts. */
  readonly index: number;
  readonly body: string;
}

type Lane = Shard["lanes"][number];

/** A command of a leader. A delivery names its lane, because its reply lets the leader go on. */
interface Sent extends Action {
  readonly to: 0 | 1;
  readonly delivery?: { readonly lane: Lane; readonly positions: readonly number[] };
}

interface State extends Durable {
  readonly receipts: readonly Receipt[];
  /** Sorted by name. */
  readonly network: readonly Sent[];
  readonly backup: Durable | undefined;
  readonly restores: number;
  readonly commits: number;
  readonly lastVersion: number;
}

const STORE = "orders";
const QUEUE = { queue: STORE };
/** Beyond the timeout of every delivery. */
const LATER_MS = 60_000;
const FAILURES: readonly Settlement[] = [
  { type: "nack", delayMs: 0 },
  { type: "deadLetter", reason: "" },
];
const WEBHOOK = {
  url: "http://a/",
  secret: "s",
  previousSecret: undefined,
  headers: [],
  concurrency: 2,
  timeoutMs: 100,
};

const timeOut: Action = { name: "all deliveries time out", run: (log) => void log.pass(LATER_MS) };
const redrive = asking("redrive", { type: "redrive", ...QUEUE, max: 10 });
const consume = (queue: string): Action => asking(`empty ${queue}`, { type: "purge", queue, part: "live" });

export class StoreModel implements Model<State> {
  readonly initial: State;
  private readonly machines = new ShardStates();

  constructor(private readonly options: StoreModelOptions) {
    const shards = [this.setUp(0), this.setUp(1)] as const;
    const history = { committed: [], entered: [], current: [], acked: [], receipts: [], network: [] };
    this.initial = { shards, ...history, backup: undefined, restores: 0, commits: 0, lastVersion: 0 };
  }

  key(state: State): string {
    const { receipts, network, backup, restores, commits, lastVersion } = state;
    const issued = receipts.map(({ body, attempt }) => body + attempt);
    const sent = network.map(({ name }) => name);
    return [keyOf(state), backup && keyOf(backup), issued, sent, restores, commits, lastVersion].join("|");
  }

  *steps(state: State): Generator<Step<State>> {
    const { options } = this;
    const step = (name: string, take: () => State): Step<State> => ({ name: () => name, take: () => offer(take()) });
    const targets = options.targets.length > 0 ? options.targets : [undefined];
    if (state.receipts.length < options.deliveries) {
      for (const consumer of options.consumers)
        yield step(`deliver to a ${consumer}`, () => this.take(state, consumer));
    }
    for (const receipt of state.receipts) {
      const { index, body } = receipt;
      for (const target of targets) {
        yield step(`commit delivery ${index} of ${body}, target ${target ?? "none"}`, () =>
          this.commit(state, receipt, target),
        );
      }
      // A consumer acks only after its transaction, but can fail at any time.
      for (const action of endings(receipt, state.acked.includes(index))) {
        yield step(action.name, () => ({ ...this.apply(state, 0, action), current: without(state.current, index) }));
      }
    }
    if (state.current.length > 0) yield step(timeOut.name, () => ({ ...this.apply(state, 0, timeOut), current: [] }));
    if (options.messages > 0) yield step(redrive.name, () => this.apply(state, 0, redrive));
    for (const target of options.targets) {
      if (state.commits < options.commits) {
        yield step(`commit for ${target}`, () =>
          this.commit({ ...state, commits: state.commits + 1 }, undefined, target),
        );
      }
      yield step(`empty ${target}`, () => this.apply(state, SHARD_OF[target], consume(target)));
    }
    for (const sent of state.network) yield step(sent.name, () => this.arrive(state, sent));
    const { backup } = state;
    if (backup !== undefined) yield step("restore", () => this.restore(state, backup));
    else if (state.restores < options.restores) yield step("back up", () => ({ ...state, backup: durableOf(state) }));
  }

  check(state: State): void {
    const [{ messages, values }] = state.shards;
    for (const body of this.bodies()) {
      const count = Number(values.get(body) ?? 0);
      const isKept = messages.some((each) => each.body === body);
      check(count === 1 || (count === 0 && isKept), "S3 a message takes effect once", () => `${body}: ${count} times`);
    }
    const { committed, entered } = this.drained(state);
    const lost = committed.filter((effect) => !entered.includes(effect));
    check(lost.length === 0, "S4 a committed effect is never lost", () => `a new leader cannot deliver ${lost.join()}`);
  }

  private bodies(): string[] {
    return Array.from({ length: this.options.messages }, (_, i) => `m${i + 1}`);
  }

  private setUp(index: 0 | 1): Shard {
    const run: Action["run"] = (log) => {
      for (const queue of this.options.targets.filter((target) => SHARD_OF[target] === index)) {
        log.ask({ type: "configure", queue, changes: { maxMessages: 1 } });
      }
      if (index === 1) return undefined;
      log.ask({ type: "configure", ...QUEUE, changes: { maxDeliveries: 2 } });
      log.ask({ type: "setPush", ...QUEUE, wallMs: 0, target: WEBHOOK });
      for (const body of this.bodies()) log.publish(STORE, message(body, { groupKey: "g" }));
      return undefined;
    };
    return this.machines.apply(this.machines.empty, { name: `set up ${index}`, run }).shard;
  }

  private apply(state: State, index: 0 | 1, action: Action): State {
    return withShard(state, index, this.machines.apply(state.shards[index], action).shard);
  }

  private take(state: State, consumer: Consumer): State {
    const index = state.receipts.length;
    const { shard, result } = this.machines.apply(state.shards[0], taking(consumer, index));
    const [taken] = result?.type === "received" ? result.messages : [];
    if (taken === undefined) return state;
    const { body } = shard.messages.find(({ number }) => number === taken.message)!;
    check(!shard.values.has(body), "S3 an acked message is not delivered again", () => body);
    const receipts = [
      ...state.receipts,
      { index, body, message: taken.message, attempt: taken.attempt, nonce: taken.nonce },
    ];
    return { ...withShard(state, 0, shard), receipts, current: [...state.current, index] };
  }

  /** The transaction counts how often its message has taken effect. */
  private commit(state: State, receipt: Receipt | undefined, target: Target | undefined): State {
    const body = `${target}/${state.committed.length}`;
    const operations: StoreOperation[] = [];
    if (target !== undefined) {
      const effect = { type: "queue", message: message(body) } as const;
      operations.push({ type: "effect", target, isLocal: SHARD_OF[target] === 0, effect });
    }
    if (receipt !== undefined) {
      const increment = {
        type: "increment",
        key: receipt.body,
        by: 1,
        min: undefined,
        max: undefined,
        ttlMs: 0,
      } as const;
      operations.push(increment, { type: "ack", receipt });
    }
    const wallMs = wallMsOf(state.restores);
    const transactions = [{ operations, dedupe: undefined }];
    const name = `commit ${body} ${receipt && nameOf(receipt)} at ${wallMs}`;
    const action = asking(name, { type: "commitTransactions", store: STORE, wallMs, isShort: false, transactions });
    const { shard, result } = this.machines.apply(state.shards[0], action);
    const outcome = result?.type === "transactionsEnded" ? result.outcomes[0] : undefined;
    const isFirst = receipt === undefined || !state.shards[0].values.has(receipt.body);
    const isCurrent = receipt === undefined || state.current.includes(receipt.index);
    if (outcome?.type !== "committed") {
      check(!isFirst || !isCurrent, "S3 a current delivery can be acked", () => JSON.stringify(result));
      check(shard === state.shards[0], "S1 a failed transaction changes nothing", () => name);
      return state;
    }
    check(isFirst, "S3 at most one transaction acks a message", () => name);
    check(isCurrent, "S3 a transaction acks only during the delivery", () => name);
    check(outcome.version > state.lastVersion, "S1 versions rise", () => name);
    const committed = target === undefined ? state.committed : [...state.committed, body];
    const acked = receipt === undefined ? state.acked : [...state.acked, receipt.index];
    return withShard({ ...state, committed, acked, lastVersion: outcome.version }, 0, shard);
  }

  /** The reply to a delivery lets its sender settle the lane, and send the effects that follow. */
  private arrive(state: State, sent: Sent): State {
    const { shard, result } = this.machines.apply(state.shards[sent.to], sent);
    const next = withShard(state, sent.to, shard);
    if (sent.delivery === undefined || result?.type !== "effectsEntered") return next;
    const { lane, positions } = sent.delivery;
    const through = positions.findLast((position) => position <= result.mark) ?? 0;
    const present = next.shards[0].lanes.find(({ serial }) => serial === lane.serial);
    const following = present === undefined ? [] : deliveries(state, present, through);
    return send(next, [settling(lane, through, result.blockedBy), ...following]);
  }

  /** The state after one leader has worked alone, with no old commands in the network, while the targets are consumed. */
  private drained(state: State): State {
    for (let rounds = state.committed.length; ; rounds--) {
      const [lane] = state.shards[0].lanes;
      if (lane === undefined) return state;
      check(rounds > 0, "S4 the outbox empties", () => `the lane to ${lane.target} stays`);
      const [delivery] = deliveries(state, lane, 0) as [Sent];
      state = this.arrive({ ...this.apply(state, delivery.to, consume(lane.target)), network: [] }, delivery);
      for (const sent of state.network) if (sent.delivery === undefined) state = this.arrive(state, sent);
    }
  }

  /** The new cluster starts later, and no command of the old one reaches it. */
  private restore(state: State, backup: Durable): State {
    const restores = state.restores + 1;
    const first = numberAt(wallMsOf(restores));
    const skip: Action = { name: `skip to ${first}`, run: (log) => void log.machine.skipNumbersTo(first) };
    return this.apply(this.apply({ ...state, ...backup, backup: undefined, network: [], restores }, 0, skip), 1, skip);
  }
}

function wallMsOf(restores: number): number {
  return restores === 0 ? 0 : EPOCH_MS + restores * LATER_MS;
}

function durableOf({ shards, committed, entered, current, acked }: Durable): Durable {
  return { shards, committed, entered, current, acked };
}

function keyOf({ shards, committed, entered, current, acked }: Durable): string {
  return [shards[0].id, shards[1].id, committed, entered.toSorted(), current, acked.toSorted((a, b) => a - b)].join(
    ";",
  );
}

function nameOf({ index, body, attempt }: Receipt): string {
  return `delivery ${index} (attempt ${attempt} of ${body})`;
}

function without(indexes: readonly number[], index: number): number[] {
  return indexes.filter((each) => each !== index);
}

/** Replaces a shard, and checks the messages that have newly appeared in its targets. */
function withShard(state: State, index: 0 | 1, shard: Shard): State {
  const before = state.shards[index];
  if (shard === before) return state;
  let { entered } = state;
  for (const { queue, number, body } of shard.messages) {
    if (queue === STORE || before.messages.some((each) => each.number === number)) continue;
    check(!entered.includes(body), "S4 an effect enters its target once", () => body);
    const due = state.committed.find((effect) => effect.startsWith(`${queue}/`) && !entered.includes(effect));
    check(body === due, "S4 effects enter in commit order", () => `${body} enters ${queue} instead of ${due}`);
    entered = [...entered, body];
  }
  return { ...state, entered, shards: index === 0 ? [shard, state.shards[1]] : [state.shards[0], shard] };
}

/** @param nonce stands for the request's random number, so it differs for each delivery */
function taking(consumer: Consumer, nonce: number): Action {
  const request = { ...QUEUE, max: 1, nonce, waitMs: 0, visibilityMs: 1_000 };
  const name = `${consumer} takes ${nonce}`;
  if (consumer === "receive") return asking(name, { type: "receive", ...request });
  if (consumer === "worker") return asking(name, subscribing(request));
  return {
    name,
    run: (log) =>
      log.ask({ type: "takePush", ...request, version: log.machine.queues.pushView(STORE)!.version, tried: [] }),
  };
}

/** The ways in which a consumer ends a delivery. */
function endings(receipt: Receipt, mayAck: boolean): Action[] {
  const request = { ...QUEUE, receipts: [receipt] };
  const settlements = mayAck ? [...FAILURES, { type: "ack" } as const] : FAILURES;
  return [
    asking(`give back ${nameOf(receipt)}`, { type: "giveBack", ...request }),
    ...settlements.map((settlement) =>
      asking(`${settlement.type} ${nameOf(receipt)}`, { type: "settle", ...request, settlement }),
    ),
  ];
}

/** What a leader may send once the target has the lane's effects up to `after`: the next effect, or all. */
function deliveries({ restores }: State, lane: Lane, after: number): Sent[] {
  const { slot, serial, target } = lane;
  const due = lane.effects.filter(({ position }) => position > after);
  return (due.length > 1 ? [due.slice(0, 1), due] : due.map((each) => [each])).map((effects) => {
    const positions = effects.map(({ position }) => position);
    const bodies = effects.map(({ effect }) => (effect.type === "queue" ? Buffer.from(effect.message.body) : ""));
    const command: ShardCommand = {
      type: "deliverEffects",
      source: 1,
      slot,
      target,
      wallMs: wallMsOf(restores),
      effects,
    };
    const name = `deliver ${bodies.join("+")} at ${positions.join("+")} from lane ${serial} in slot ${slot} of cluster ${restores}`;
    return { ...asking(name, command), to: SHARD_OF[target as Target], delivery: { lane, positions } };
  });
}

function settling({ slot, serial }: Lane, through: number, blockedBy: string | undefined): Sent {
  const name = `settle lane ${serial} in slot ${slot} through ${through}${blockedBy === undefined ? "" : ", blocked"}`;
  return { ...asking(name, { type: "settleEffects", lanes: [{ slot, serial, through, blockedBy }] }), to: 0 };
}

/** Adds what a new leader would send first. */
function offer(state: State): State {
  return send(
    state,
    state.shards[0].lanes.flatMap((lane) => deliveries(state, lane, 0)),
  );
}

function send(state: State, commands: readonly Sent[]): State {
  const added = commands.filter(({ name }) => !state.network.some((each) => each.name === name));
  if (added.length === 0) return state;
  return { ...state, network: [...state.network, ...added].sort((a, b) => (a.name < b.name ? -1 : 1)) };
}
