import { CacheNode } from "../../src/core/cache/cache-node.ts";
import type { Loaded } from "../../src/core/cache/directory-entry.ts";
import { homesOf } from "../../src/core/cache/homes.ts";
import type { Change, Outcome } from "../../src/core/cache/line.ts";
import type { PollReply } from "../../src/core/cache/tracking-messages.ts";
import type { CacheMessage, Condition } from "../../src/core/cache/messages.ts";
import type { CacheEffect } from "../../src/core/cache/cache-context.ts";
import {
  changedRoster,
  emptyRoster,
  type Member,
  type Roster,
  type RosterChange,
} from "../../src/core/control/roster.ts";
import { clone } from "./clone.ts";
import type { Model, Step } from "./explore.ts";
import { knownKey } from "./state-key.ts";

/** How often each kind of event may occur in one run. */
export interface Budget {
  readonly reads?: number | undefined;
  readonly writes?: number | undefined;
  readonly removals?: number | undefined;
  /** Compare-and-set on the last written version. */
  readonly swaps?: number | undefined;
  readonly evictions?: number | undefined;
  readonly cancels?: number | undefined;
  /** Lease expiries, each followed by renewal or exclusion. */
  readonly lapses?: number | undefined;
  readonly crashes?: number | undefined;
  readonly joins?: number | undefined;
  /** Orderly departures, in which a node hands off its lines. */
  readonly shutdowns?: number | undefined;
}

export interface CacheModelOptions extends Budget {
  readonly nodes: number;
  /** Number of initial members. The other nodes may join. */
  readonly members?: number;
  readonly keys: readonly string[];
  /** False lets messages between two nodes be reordered, which real links prevent. */
  readonly isOrdered?: boolean;
  /** True interleaves other events with a node's registration at new homes. */
  readonly isGradual?: boolean;
  /** True checks only client-visible properties, not internal invariants. */
  readonly isSeenFromOutside?: boolean;
  /** True lets a restarted node join before its predecessor's lease is over, which the roster keeper prevents. */
  readonly joinsAtOnce?: boolean;
  /** The TTL of every write. */
  readonly ttlMs?: number;
  /** True writes through to a store. The store has no fence, so no node may fail. */
  readonly isStored?: boolean;
}

interface Packet {
  readonly from: number;
  readonly to: number;
  readonly epoch: number;
  readonly message: CacheMessage;
}

interface Pending {
  readonly id: number;
  readonly node: number;
  readonly key: string;
  readonly kind: keyof Budget;
  /** The newest version among the writes that had completed when this request started. */
  readonly floor: string;
  /** The key's entry in `State.safe` when this request started. */
  readonly safe: string | undefined;
  readonly expects: string | undefined;
}

/** One incarnation of a node, which may or may not be a member. */
interface Process {
  readonly node: CacheNode;
  readonly identity: number;
  readonly isUp: boolean;
  readonly hasLease: boolean;
  /** Number of rosters that it has applied. */
  readonly applied: number;
}

interface Call {
  readonly i: number;
  readonly effect: Extract<CacheEffect, { type: "load" | "save" }>;
}

/** What a node does in one step. */
interface Transition {
  readonly node: CacheNode;
  readonly effects: readonly CacheEffect[];
  readonly result: unknown;
}

export interface State {
  readonly processes: readonly Process[];
  /** One FIFO queue per sender and receiver. */
  readonly links: ReadonlyMap<string, readonly Packet[]>;
  /** All rosters that the control group has committed. */
  readonly rosters: readonly Roster[];
  readonly left: Budget;
  readonly pending: readonly Pending[];
  readonly lastId: number;
  /** Per key, the newest version acknowledged to a client. */
  readonly floors: Readonly<Record<string, string>>;
  /** Per key, a version that must still exist because no event could have lost it. */
  readonly safe: Readonly<Record<string, string>>;
  /** The cache may drop a value without replacing it: a write was abandoned during invalidation, or there is a TTL or a store. */
  readonly isAbandoned: boolean;
  /** Versions that a compare-and-set has replaced. */
  readonly replaced: readonly string[];
  /** The store's version of each key, and the calls to it that are under way. Undefined without a store. */
  readonly store: { readonly versions: Readonly<Record<string, string>>; readonly calls: readonly Call[] } | undefined;
  /** Time passes only in the model of the near cache. */
  readonly nowMs: number;
  /** Per node, how long its lease must still last, because it has granted leases to clients under it. */
  readonly leasesMs: readonly number[];
  /** The last step's replies to polls, which the model of the near cache takes. */
  readonly polled: readonly { readonly id: number; readonly reply: PollReply }[];
  /** Shared by all states. A node has far fewer states than the cluster, so most of its steps are repetitions. */
  readonly transitions: Map<string, Transition>;
}

const VALUE = { body: new Uint8Array(1), contentType: "application/json" };
const ALL = Number.MAX_SAFE_INTEGER;

/** Picks the first present node in a fixed order per key, so keys move away and back as members change. */
function place(key: string, nodes: readonly number[]): number {
  const first = key.charCodeAt(0) % 3;
  return nodes.toSorted((a, b) => ((a + first) % 3) - ((b + first) % 3))[0] ?? 0;
}

/** Models a small cluster whose nodes run the production cache code. */
export function cacheModel(options: CacheModelOptions): Model<State> {
  return {
    initial: { ...settled(initialState(options), options), transitions: new Map() },
    steps: (state) => steps(state, options),
    key: stateKey,
    check: (state) => check(state, options.isSeenFromOutside !== true),
  };
}

function initialState(options: CacheModelOptions): State {
  const { nodes, members = nodes, isStored = false } = options;
  const { reads, writes, removals, swaps, evictions, cancels, lapses, crashes, joins, shutdowns } = options;
  const budget = { reads, writes, removals, swaps, evictions, cancels, lapses, crashes, joins, shutdowns };
  const processes = Array.from({ length: nodes }, (_unused, i) => newProcess(i + 1, 0, 0, isStored));
  const changes = processes
    .slice(0, members)
    .map(({ identity }, i) => ({ type: "join" as const, node: i + 1, identity }));
  const common = { links: new Map(), pending: [], lastId: 0, floors: {}, safe: {}, replaced: [] };
  return {
    ...common,
    processes,
    rosters: [changedRoster(emptyRoster, changes)],
    left: budget,
    isAbandoned: options.ttlMs !== undefined || isStored,
    store: isStored ? { versions: {}, calls: [] } : undefined,
    nowMs: 0,
    leasesMs: processes.map(() => 0),
    polled: [],
    transitions: new Map(),
  };
}

/** Skips the uninteresting startup: runs until all members have entered the first epoch and hold leases. */
function settled(start: State, options: CacheModelOptions): State {
  let state = start;
  for (;;) {
    const step = [...steps({ ...state, left: {} }, options)].find(({ name }) => !name().includes("excluded"));
    if (step === undefined) return { ...state, left: start.left };
    state = { ...step.take(), left: start.left };
  }
}

function newProcess(node: number, life: number, applied: number, isStored: boolean): Process {
  const bounds = { maxEntries: 1_000, maxBytes: 1_000_000 };
  const options = { self: node, bounds, place, backing: isStored ? "store" : "none" } as const;
  return { node: new CacheNode(options), identity: 10 * node + life, isUp: true, hasLease: false, applied };
}

function* steps(
  state: State,
  { keys, isOrdered = true, isGradual = false, joinsAtOnce = false, ttlMs }: CacheModelOptions,
): Generator<Step<State>> {
  yield* deliveries(state, isOrdered);
  yield* epochs(state, isGradual, joinsAtOnce);
  yield* leases(state);
  yield* storeCalls(state);
  const { members } = rosterOf(state, state.rosters.length);
  for (const member of members) yield* shutdown(state, member);
  for (let i = 0; i < state.processes.length; i++) {
    const isClosed = state.rosters.some((roster) =>
      roster.members.some((each) => each.node === i + 1 && each.isLeaving),
    );
    for (const key of isClosed ? [] : keys) yield* requests(state, i, key, ttlMs);
    if (has(state, "crashes")) yield { name: () => `node ${i + 1} crashes`, take: () => crashed(state, i) };
  }
  if (!has(state, "cancels")) return;
  for (const { id, node, key } of state.pending) {
    const name = () => `request ${id} is cancelled`;
    const take = (): State => {
      const next = onNode(spend(state, "cancels"), node - 1, `cancel ${id}`, (process) => void process.cancel(id, key));
      return { ...next, pending: next.pending.filter((each) => each.id !== id), safe: {}, isAbandoned: true };
    };
    yield { name, take };
  }
}

function* deliveries(state: State, isOrdered: boolean): Generator<Step<State>> {
  for (const [link, packets] of state.links) {
    const [first, ...overtaking] = packets;
    if (first !== undefined) yield* delivery(state, link, packets, first);
    if (!isOrdered) for (const packet of overtaking) yield* delivery(state, link, packets, packet);
  }
}

function* delivery(state: State, link: string, packets: readonly Packet[], packet: Packet): Generator<Step<State>> {
  const i = state.processes.findIndex((process) => membership(state, process)?.id === packet.to);
  const epoch = state.processes[i]?.node.epoch ?? 0;
  // The receiver has not yet entered the sender's epoch.
  if (packet.epoch > epoch) return;
  const from = rosterOf(state, epoch).members.find(({ id }) => id === packet.from);
  const links = withLink(
    state,
    link,
    packets.filter((each) => each !== packet),
  );
  yield {
    name: () => `${from?.node ?? "former member"} → ${i + 1}: ${JSON.stringify(packet.message)}`,
    take: () => {
      if (from === undefined) return { ...state, links };
      return onNode({ ...state, links }, i, knownKey(packet), (node) =>
        node.receive(from.node, packet.epoch, packet.message),
      );
    },
  };
}

function* epochs(state: State, isGradual: boolean, joinsAtOnce: boolean): Generator<Step<State>> {
  const last = rosterOf(state, state.rosters.length);
  for (const [i, process] of state.processes.entries()) {
    const roster = state.rosters[process.applied];
    if (roster !== undefined)
      yield {
        name: () => `node ${i + 1} applies epoch ${roster.epoch}`,
        take: () => applied(state, i, roster, isGradual),
      };
    if (process.node["unsettled"] !== undefined) {
      yield {
        name: () => `node ${i + 1} settles`,
        take: () => onNode(state, i, "settle", (node) => void node.settle(ALL)),
      };
    }
    const isMember = last.members.some(({ identity }) => identity === process.identity);
    if (isMember || !has(state, "joins") || (state.leasesMs[i] !== 0 && !joinsAtOnce)) continue;
    const join = { type: "join" as const, node: i + 1, identity: process.identity };
    yield { name: () => `node ${i + 1} joins`, take: () => decided(spend(state, "joins"), join) };
  }
}

/** Only a node without a lease can be excluded, and it gets no lease afterwards (rule C2). */
function* leases(state: State): Generator<Step<State>> {
  for (const { id, node, identity } of rosterOf(state, state.rosters.length).members) {
    const i = node - 1;
    if (state.leasesMs[i] !== 0) continue;
    const process = state.processes[i] as Process;
    // Compare member ids, because a delayed duplicate of its join request can readmit a node that was excluded
    // unawares.
    const isAlive = membership(state, process)?.id === id;
    if (isAlive && process.hasLease) {
      if (has(state, "lapses"))
        yield { name: () => `the lease of node ${node} expires`, take: () => leased(spend(state, "lapses"), i, false) };
      continue;
    }
    if (process.node.epoch === 0 && process.identity === identity) continue;
    if (isAlive) yield { name: () => `node ${node} renews its lease`, take: () => leased(state, i, true) };
    const leave = { type: "leave" as const, node, identity };
    yield {
      name: () => `node ${node} is excluded`,
      take: () => ({ ...decided(state, leave), safe: {}, isAbandoned: true }),
    };
  }
}

/** A node ends its clients' requests first. Once it has no lines, it is excluded although it still has a lease. */
function* shutdown(state: State, { node, identity, isLeaving }: Member): Generator<Step<State>> {
  const process = state.processes[node - 1] as Process;
  if (!isLeaving) {
    if (!has(state, "shutdowns") || state.pending.some((request) => request.node === node)) return;
    const retire = { type: "retire" as const, node, identity };
    yield { name: () => `node ${node} shuts down`, take: () => decided(spend(state, "shutdowns"), retire) };
  } else if (membership(state, process)?.isLeaving === true) {
    const take = (): State =>
      process.node.lines.entries === 0
        ? decided(state, { type: "leave", node, identity })
        : onNode(state, node - 1, "depart", (each) => each.depart(1));
    yield { name: () => `node ${node} departs with ${process.node.lines.entries} lines`, take };
  }
}

function* storeCalls(state: State): Generator<Step<State>> {
  if (state.store === undefined) return;
  const { versions } = state.store;
  for (const call of state.store.calls) {
    const { i, effect } = call;
    const calls = state.store.calls.filter((each) => each !== call);
    const take = (): State => {
      if (effect.type === "save") {
        const { key, version, change } = effect;
        const store = {
          versions: change.value === undefined ? without(versions, key) : { ...versions, [key]: version },
          calls,
        };
        return onNode({ ...state, store }, i, `saved ${change.id}`, (node) => node.saved(change.id, "saved"));
      }
      const version = versions[effect.key];
      const loaded: Loaded =
        version === undefined
          ? { type: "nothing" }
          : { type: "value", copy: { value: VALUE, version, expiresInMs: undefined }, by: "store" };
      return onNode({ ...state, store: { versions, calls } }, i, `loaded ${effect.id} ${version}`, (node) =>
        node.loaded(effect.id, loaded),
      );
    };
    yield { name: () => `the store answers node ${i + 1}: ${effect.type} ${effect.key}`, take };
  }
}

function* requests(state: State, i: number, key: string, ttlMs: number | undefined): Generator<Step<State>> {
  const { node } = state.processes[i] as Process;
  const line = node.lines.get(key);
  const ask = (kind: keyof Budget, work: (asked: CacheNode, id: number) => void, expects?: string): Step<State> => ({
    name: () =>
      `request ${state.lastId + 1}: ${kind} ${key} at node ${i + 1}${expects === undefined ? "" : `, if it is ${expects}`}`,
    take: () => {
      const id = state.lastId + 1;
      const pending = { id, node: i + 1, key, kind, floor: state.floors[key] ?? "", safe: state.safe[key], expects };
      const safe = kind === "reads" ? state.safe : without(state.safe, key);
      const asked = { ...spend(state, kind), safe, pending: [...state.pending, pending], lastId: id };
      return onNode(asked, i, `${kind} ${key} ${id} ${expects}`, (each) => work(each, id));
    },
  });
  const change = (id: number, condition: Condition, value: Change["value"]): Change => ({
    id,
    condition,
    value,
    ttlMs,
  });
  // Local hits need no step, because `check` verifies every copy in every state.
  const isMiss = (line?.copy?.expiresAtMs ?? 0) <= state.nowMs;
  if (has(state, "reads") && isMiss) yield ask("reads", (each, id) => each.read(id, key));
  if (has(state, "writes")) yield ask("writes", (each, id) => each.change(key, change(id, undefined, VALUE)));
  if (has(state, "removals")) yield ask("removals", (each, id) => each.change(key, change(id, undefined, undefined)));
  const version = state.floors[key];
  if (has(state, "swaps") && version !== undefined) {
    yield ask("swaps", (each, id) => each.change(key, change(id, { version }, VALUE)), version);
  }
  if (!has(state, "evictions") || line?.copy === undefined) return;
  yield {
    name: () => `node ${i + 1} evicts ${key}`,
    take: () => onNode(spend(state, "evictions"), i, `evict ${key}`, (each) => void each.giveUp(key)),
  };
}

function crashed(state: State, i: number): State {
  const process = state.processes[i] as Process;
  const life = (process.identity % 10) + 1;
  const pending = state.pending.filter(({ node }) => node !== i + 1);
  const next = { ...spend(state, "crashes"), safe: {}, isAbandoned: true, pending };
  return withoutLost(withProcess(next, i, newProcess(i + 1, life, state.rosters.length, state.store !== undefined)));
}

function applied(state: State, i: number, roster: Roster, isGradual: boolean): State {
  const process = state.processes[i] as Process;
  const hasLease = process.hasLease || process.node.epoch === 0;
  const heard = withProcess(state, i, { ...process, applied: process.applied + 1 });
  if (roster.members.some(({ identity }) => identity === process.identity)) {
    return onNode(withProcess(heard, i, { ...process, applied: process.applied + 1, hasLease }), i, "enter", (node) => {
      node.enter(roster);
      if (!isGradual) node.settle(ALL);
    });
  }
  if (process.node.epoch === 0) return heard;
  const left = onNode(heard, i, "leave", (node) => node.leave());
  // The node may rejoin under a new identity.
  const next = { ...(left.processes[i] as Process), identity: process.identity + 1, hasLease: false };
  return withoutLost(withProcess(left, i, next));
}

/** Drops messages addressed to former members. */
function withoutLost(state: State): State {
  const links = [...state.links].filter(([, packets]) => canHear(state, packets[0]?.to ?? 0));
  return { ...state, links: new Map(links) };
}

function canHear(state: State, id: number): boolean {
  return state.processes.some((process) => {
    if (process.node.epoch > 0) return membership(state, process)?.id === id;
    return state.rosters.slice(process.applied).some(({ members }) => {
      return members.some((member) => member.id === id && member.identity === process.identity);
    });
  });
}

/** The process's own view of its membership. */
function membership(state: State, { node, identity }: Process): Member | undefined {
  return rosterOf(state, node.epoch).members.find((member) => member.identity === identity);
}

function leased(state: State, i: number, hasLease: boolean): State {
  return onNode(withProcess(state, i, { ...(state.processes[i] as Process), hasLease }), i, "begin", () => {});
}

function decided(state: State, change: RosterChange): State {
  return { ...state, rosters: [...state.rosters, changedRoster(rosterOf(state, state.rosters.length), [change])] };
}

/** Runs one step on a clone of the node. @param name must determine what `work` does */
export function transition(state: State, i: number, name: string, work: (node: CacheNode) => unknown): Transition {
  const process = state.processes[i] as Process;
  const id = `${i} ${processKey(process)} ${rostersKey(state.rosters)} ${state.nowMs} ${name}`;
  let known = state.transitions.get(id);
  if (known !== undefined) return known;
  const node = clone(process.node);
  node.begin(state.nowMs, process.hasLease);
  const result = work(node);
  state.transitions.set(id, (known = { node, effects: node.takeEffects(), result }));
  return known;
}

/** Takes a {@link transition} and applies its effects. */
export function onNode(state: State, i: number, name: string, work: (node: CacheNode) => unknown): State {
  const process = state.processes[i] as Process;
  const { node, effects } = transition(state, i, name, work);
  let next = withProcess(state, i, { ...process, node });
  for (const effect of effects) {
    if (effect.type === "answer") next = answered(next, effect.id, effect.outcome);
    else if (effect.type === "send") next = sent(next, process, effect);
    else if (effect.type === "polled") next = { ...next, polled: [...next.polled, effect] };
    else if (effect.type !== "round" && next.store !== undefined) {
      next = { ...next, store: { ...next.store, calls: [...next.store.calls, { i, effect }] } };
    }
  }
  return next;
}

function sent(state: State, sender: Process, effect: Extract<CacheEffect, { type: "send" }>): State {
  const { to: node, epoch, message } = effect;
  const { members } = rosterOf(state, epoch);
  const from = members.find(({ identity }) => identity === sender.identity)?.id ?? 0;
  const to = members.find((member) => member.node === node)?.id ?? 0;
  if (!canHear(state, to)) return state;
  const link = `${from} ${to}`;
  return { ...state, links: withLink(state, link, [...(state.links.get(link) ?? []), { from, to, epoch, message }]) };
}

function withLink({ links }: State, name: string, packets: readonly Packet[]): State["links"] {
  const next = new Map(links);
  if (packets.length === 0) next.delete(name);
  else next.set(name, packets);
  return next;
}

function answered(state: State, id: number, outcome: Outcome): State {
  const request = state.pending.find((each) => each.id === id);
  if (request === undefined) return state;
  const { key, floor, expects } = request;
  const next = { ...state, pending: state.pending.filter((each) => each !== request) };
  const demand = (holds: boolean, promise: string): void => {
    if (!holds) throw new Error(`${promise}: request ${id} returned ${JSON.stringify(outcome)} after ${floor}`);
  };
  switch (outcome.type) {
    case "hit":
      demand(outcome.copy.version >= floor, "C1 no read gives an older value");
      return next;
    case "mismatch":
      demand(outcome.version === undefined || outcome.version >= floor, "C1 no refusal shows an older value");
      return next;
    case "written":
    case "removed": {
      const { version } = outcome;
      demand(version > floor, "C6 versions rise");
      demand(
        expects === undefined || (expects >= floor && !state.replaced.includes(expects)),
        "C6 a version is replaced once",
      );
      const before = state.floors[key] ?? "";
      const floors = { ...state.floors, [key]: version > before ? version : before };
      // Another pending write may already have invalidated this value.
      const isLast = !next.pending.some((other) => other.key === key && other.kind !== "reads");
      const isSafe = outcome.type === "written" && isLast && !state.isAbandoned;
      const safe = isSafe ? { ...state.safe, [key]: version } : without(state.safe, key);
      return { ...next, floors, safe, replaced: expects === undefined ? state.replaced : [...state.replaced, expects] };
    }
    case "absent":
      demand(request.safe === undefined || request.safe !== state.safe[key], "C1 an existing value is found");
      return next;
    case "unavailable":
      return next;
  }
}

function check(state: State, looksInside: boolean): void {
  const keys = new Set(
    state.processes.flatMap(({ node }) => Array.from(node.lines.byKey.allUnpacked(), (line) => line.key)),
  );
  for (const key of keys) checkKey(state, key, looksInside);
  if (isQuiet(state) && !isRecalling(state)) checkQuiet(state, looksInside);
}

/** Whether a line waits for a client. */
export function isRecalling({ processes }: State): boolean {
  return processes.some(({ node }) => {
    for (let line = node.lines.oldestTracked; line !== undefined; line = line.next)
      if (line.tracked?.awaited !== 0) return true;
    return false;
  });
}

function checkKey(state: State, key: string, looksInside: boolean): void {
  const serving = state.processes.filter(({ node, hasLease }) => hasLease && node.epoch > 0);
  const readable = serving.filter(({ node }) => node.lines.get(key)?.copy !== undefined);
  const floor = state.floors[key] ?? "";
  for (const { node, identity } of readable) {
    const { copy, state: lineState } = node.lines.get(key)!;
    if (copy!.version < floor)
      throw new Error(`C1 no read gives an older value: ${identity} has ${copy!.version} after ${floor}`);
    const isAlone = lineState === "M" || lineState === "E";
    if (looksInside && isAlone && readable.length > 1)
      throw new Error(`single writer or many readers: ${identity} has ${key} in ${lineState}`);
  }
}

/** No message is in flight, and every member is serving in the latest epoch. */
export function isQuiet(state: State): boolean {
  const { members } = rosterOf(state, state.rosters.length);
  const isThere = members.every(({ node, id }) => {
    const process = state.processes[node - 1];
    return process?.hasLease === true && membership(state, process)?.id === id && process.node.isSettled;
  });
  const isCurrent = state.processes.every(({ applied: heard }) => heard === state.rosters.length);
  const isSaved = (state.store?.calls.length ?? 0) === 0;
  return isThere && isCurrent && isSaved && [...state.links.values()].every((packets) => packets.length === 0);
}

function checkQuiet(state: State, looksInside: boolean): void {
  const roster = rosterOf(state, state.rosters.length);
  const { members } = roster;
  const isMember = (node: number): boolean => members.some((member) => member.node === node);
  const stuck = state.pending.find(({ node }) => isMember(node));
  if (stuck !== undefined) throw new Error(`no deadlock: request ${stuck.id} is never answered`);
  const nodes = members.map(({ node }) => (state.processes[node - 1] as Process).node);
  for (const [key, version] of Object.entries(state.safe)) {
    const isKept = nodes.some((node) => (node.lines.get(key)?.copy?.version ?? "") >= version);
    if (!isKept) throw new Error(`C4 no value is lost without a crash: ${key} ${version}`);
  }
  for (const { slot, node } of looksInside ? members : []) {
    for (const { key } of (state.processes[node - 1] as Process).node.lines.byKey.allUnpacked()) {
      const home = state.processes[place(key, homesOf(roster)) - 1]!.node;
      const holders = home["directory"]["entries"].get(key)?.holders ?? 0;
      if ((holders & (1 << slot)) === 0) throw new Error(`the directory lists every holder: ${key} at node ${node}`);
    }
  }
}

/** The default serialization omits members, because a node's follow from its epoch and the rosters. */
function rostersKey(rosters: readonly Roster[]): string {
  return knownKey(rosters, JSON.stringify);
}

function processKey({ node, identity, hasLease, applied: heard }: Process): string {
  return `${knownKey(node)} ${identity} ${hasLease} ${heard}`;
}

function stateKey({
  processes,
  links,
  rosters,
  left,
  pending,
  floors,
  safe,
  isAbandoned,
  replaced,
  store,
}: State): string {
  const parts = processes.map(processKey);
  const names = [...links.keys()].sort();
  for (const name of names) parts.push(name, ...(links.get(name) ?? []).map((packet) => knownKey(packet)));
  for (const part of [left, pending, floors, safe, replaced]) parts.push(knownKey(part));
  if (store !== undefined) parts.push(knownKey(store));
  parts.push(rostersKey(rosters), String(isAbandoned));
  return parts.join("|");
}

function rosterOf({ rosters }: State, epoch: number): Roster {
  return rosters[epoch - 1] ?? emptyRoster;
}

function withProcess(state: State, i: number, process: Process): State {
  return { ...state, processes: state.processes.with(i, process) };
}

function has({ left }: State, kind: keyof Budget): boolean {
  return (left[kind] ?? 0) > 0;
}

function spend(state: State, kind: keyof Budget): State {
  return { ...state, left: { ...state.left, [kind]: (state.left[kind] ?? 0) - 1 } };
}

function without(record: Readonly<Record<string, string>>, key: string): Record<string, string> {
  return Object.fromEntries(Object.entries(record).filter(([each]) => each !== key));
}
