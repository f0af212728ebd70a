import type { CacheNode } from "../../src/core/cache/cache-node.ts";
import { LEASE_MS } from "../../src/core/cache/lease.ts";
import type { Poll, PollReply } from "../../src/core/cache/tracking-messages.ts";
import { Tracker, type Moment, NearCopies } from "../../src/core/cache/near-copies.ts";
import { asReceived } from "../../src/sim/workloads/poll-replies.ts";
import {
  cacheModel,
  type CacheModelOptions,
  isQuiet,
  isRecalling,
  onNode,
  type State as Cluster,
  transition,
} from "./cache-model.ts";
import { clone } from "./clone.ts";
import type { Model, Step } from "./explore.ts";
import { knownKey } from "./state-key.ts";

/** How often each kind of event may occur in one run. */
interface NearBudget {
  /** Polls with the intent `reading`. The next two fields count the other intents. */
  readonly polls?: number;
  readonly rests?: number;
  readonly goodbyes?: number;
  readonly trackedFetches?: number;
  /** Requests for tracked copies that a client abandons. They may still arrive. */
  readonly timeouts?: number;
  /** Steps of time. */
  readonly waits?: number;
  /** Reads that a copy serves. A client asks for the new value of such a copy when it is recalled. */
  readonly hits?: number;
}

export interface NearModelOptions extends CacheModelOptions, NearBudget {
  /** Per client with a near cache, the nodes that it borrows from. */
  readonly clients?: readonly (readonly number[])[];
  /** What is left of a node's lease whenever it answers a poll, in steps of time. The default is 1. */
  readonly leaseSteps?: number;
}

interface Client {
  readonly copies: NearCopies;
  /** By node. */
  readonly trackers: ReadonlyMap<number, Tracker>;
}

interface Polling {
  readonly type: "poll";
  readonly client: number;
  readonly node: number;
  readonly id: number;
  readonly stage: "sent" | "held" | "answered";
  readonly poll: Poll;
  readonly sentAt: Moment;
  readonly reply?: PollReply<string>;
}

interface TrackedFetch {
  readonly type: "borrow";
  readonly client: number;
  readonly node: number;
  /** The node's handler reads the value and then lends it. Other events can come between the two. */
  readonly stage: "sent" | "read" | "answered";
  readonly key: string;
  readonly clientId: number;
  readonly isAbandoned: boolean;
  readonly value?: Parameters<NearCopies["fetched"]>[1];
}

type Exchange = Polling | TrackedFetch;

interface State {
  readonly cluster: Cluster;
  readonly clients: readonly Client[];
  /** Requests and replies arrive in any order. A loss needs no step of its own, because nothing forces an arrival. */
  readonly exchanges: readonly Exchange[];
  readonly left: NearBudget;
  /** The nodes that lend and have not ticked since time last passed. */
  readonly unticked: readonly number[];
}

/** All clocks advance together, by the longest wait of a poll. A client is slow after two such steps. */
export const STEP_MS = LEASE_MS / 5;
const intents = { polls: "reading", rests: "resting", goodbyes: "leaving" } as const;

/** Adds clients that run the production code of the near cache to {@link cacheModel} (rule C8). */
export function nearModel(options: NearModelOptions): Model<State> {
  const inner = cacheModel(options);
  function* steps(state: State): Generator<Step<State>> {
    for (const { name, take } of inner.steps(state.cluster)) yield { name, take: () => withCluster(state, take()) };
    if (state.clients.length === 0) return;
    for (const client of state.clients.keys()) yield* requests(state, client, options.keys);
    for (const exchange of state.exchanges)
      yield* exchange.type === "poll" ? polling(state, exchange) : trackedFetch(state, exchange);
    yield* timers(state, (options.leaseSteps ?? 1) * STEP_MS);
  }
  return {
    initial: initialState(inner.initial, options, steps),
    steps,
    key: ({ cluster, clients, exchanges, left, unticked }) => {
      const parts = [
        ...clients.map((each) => knownKey(each)),
        exchanges.map((each) => knownKey(each)).sort(),
        knownKey(left),
        unticked,
      ];
      return `${inner.key(cluster)} ${cluster.nowMs} ${cluster.leasesMs.join()} ${parts.join("|")}`;
    },
    check: (state) => {
      inner.check(state.cluster);
      for (const client of state.clients.keys()) {
        for (const key of options.keys) checkCopy(state, client, key, options.isSeenFromOutside !== true);
      }
    },
  };
}

/** Node 1 has written the first key. Each client has a lease and a copy from its first node. */
function initialState(cluster: Cluster, options: NearModelOptions, steps: Model<State>["steps"]): State {
  const {
    clients: nodes = [],
    polls = 0,
    rests = 0,
    goodbyes = 0,
    trackedFetches = 0,
    timeouts = 0,
    waits = 0,
    hits = 0,
  } = options;
  const clients = nodes.map((own) => {
    return { copies: new NearCopies(1_000_000), trackers: new Map(own.map((node) => [node, new Tracker()])) };
  });
  let state: State = { cluster, clients, exchanges: [], left: {}, unticked: [] };
  const play = (budget: Cluster["left"] & NearBudget, first: RegExp): void => {
    const allow = (left: typeof budget): State => ({ ...state, left, cluster: { ...state.cluster, left } });
    let step = [...steps(allow(budget))].find(({ name }) => first.test(name()));
    for (; step !== undefined; [step] = steps(allow({}))) state = step.take();
  };
  play({ writes: 1 }, /at node 1/);
  for (const [client, own] of nodes.entries()) {
    play({ reads: 1 }, new RegExp(`at node ${own[0]}`));
    for (const node of own) play({ polls: 1 }, new RegExp(`client ${client + 1} .* node ${node}`));
    play({ trackedFetches: 1 }, new RegExp(`client ${client + 1} `));
    if (servedCopy(state, client, options.keys[0] ?? "") === undefined)
      throw new Error("a client must start with a copy");
  }
  const left = { polls, rests, goodbyes, trackedFetches, timeouts, waits, hits };
  return { ...state, left, cluster: { ...state.cluster, left: cluster.left, transitions: new Map() } };
}

/** A client may poll while an earlier poll is open, as it does after a timeout. */
function* requests(state: State, client: number, keys: readonly string[]): Generator<Step<State>> {
  const sentAt = momentOf(state);
  for (const [node, { clientId }] of state.clients[client]!.trackers) {
    for (const kind of ["polls", "rests", "goodbyes"] as const) {
      if (!has(state, kind)) continue;
      const take = (): State =>
        onClient(spend(state, kind), client, node, (copies, tracker) => {
          const poll = copies.poll(tracker, intents[kind]);
          const id = 1_000 * (client + 1) + 100 * node + poll.round;
          return { type: "poll", client, node, id, stage: "sent", poll, sentAt };
        });
      yield { name: () => `client ${client + 1} polls node ${node}: ${intents[kind]}`, take };
    }
    for (const key of has(state, "hits") ? keys : []) {
      if (servedCopy(state, client, key)?.node !== node) continue;
      const take = (): State =>
        onClient(
          spend(state, "hits"),
          client,
          node,
          (copies) => void copies.find(key, sentAt.monotonicMs, sentAt.wallMs),
        );
      yield { name: () => `client ${client + 1} reads its copy of ${key}`, take };
    }
    for (const key of has(state, "trackedFetches") ? keys : []) {
      // The client need not have missed: it may have evicted its copy.
      const take = (): State =>
        onClient(spend(state, "trackedFetches"), client, node, (copies, tracker) => {
          if (!copies.fetchTracked(key, tracker, sentAt)) return undefined;
          return { type: "borrow", client, node, stage: "sent", key, clientId, isAbandoned: false };
        });
      yield { name: () => `client ${client + 1} asks node ${node} for a loan of ${key}`, take };
    }
  }
}

function* polling(state: State, exchange: Polling): Generator<Step<State>> {
  const { client, node, id, stage, poll, sentAt, reply } = exchange;
  if (stage === "sent") {
    const name = (): string => `client ${client + 1} → ${node}: ${JSON.stringify(poll)}`;
    const work = (each: CacheNode): void => {
      each.tracking.setOpen(true);
      each.poll(id, poll, () => id);
    };
    const take = (): State => {
      const cluster = onNode(state.cluster, node - 1, knownKey(exchange), work);
      return withCluster(replaced(state, exchange, { ...exchange, stage: "held" }), cluster);
    };
    yield { name, take };
  } else if (reply !== undefined) {
    yield {
      name: () => `${node} → client ${client + 1}, round ${poll.round}: ${JSON.stringify(reply)}`,
      take: () =>
        onClient(replaced(state, exchange), client, node, (copies, tracker) =>
          copies.polled(tracker, poll, sentAt, reply),
        ),
    };
  }
}

function* trackedFetch(state: State, exchange: TrackedFetch): Generator<Step<State>> {
  const { client, node, stage, key, clientId, isAbandoned, value } = exchange;
  const { cluster } = state;
  const ended = (next: State, tracked: typeof value): State =>
    onClient(next, client, node, (copies) => copies.fetched(key, tracked));
  const answered = (tracked: typeof value): State =>
    replaced(state, exchange, isAbandoned ? undefined : { ...exchange, stage: "answered", value: tracked });
  if (stage === "sent") {
    // A miss needs no read here, because a budgeted read can fill the line first.
    const take = (): State => {
      const line = transition(cluster, node - 1, `peek ${key}`, (each) => each.peek(key)).result as ReturnType<
        CacheNode["peek"]
      >;
      if (line === undefined) return answered(undefined);
      const expiresInMs = cluster.processes[node - 1]!.node.tracking.copyTtlMs(line.expiresAtMs - cluster.nowMs);
      const read = { text: "", version: line.copy.version, expiresInMs };
      return replaced(state, exchange, { ...exchange, stage: "read", value: read });
    };
    yield { name: () => `node ${node} reads ${key} for client ${client + 1}`, take };
  } else if (stage === "read") {
    const take = (): State => {
      const track = [
        cluster,
        node - 1,
        knownKey(exchange),
        (each: CacheNode) => each.track(key, value!.version, clientId, value!.expiresInMs!),
      ] as const;
      return withCluster(answered(transition(...track).result === true ? value : undefined), onNode(...track));
    };
    yield { name: () => `node ${node} tries to lend ${key} to client ${client + 1}`, take };
  } else {
    const name = (): string => `${node} → client ${client + 1}: ${value?.version ?? "nothing"} is lent`;
    yield { name, take: () => ended(replaced(state, exchange), value) };
  }
  if (isAbandoned || stage === "answered" || !has(state, "timeouts")) return;
  yield {
    name: () => `client ${client + 1} abandons its request for ${key}`,
    take: () => ended(replaced(spend(state, "timeouts"), exchange, { ...exchange, isAbandoned: true }), undefined),
  };
}

function* timers(state: State, leaseMs: number): Generator<Step<State>> {
  const { cluster, unticked } = state;
  for (const [i, { node, hasLease }] of cluster.processes.entries()) {
    if (!node.tracking.hasDue) continue;
    const take = (): State => {
      const leased = hasLease ? { ...cluster, leasesMs: cluster.leasesMs.with(i, leaseMs) } : cluster;
      return withCluster(
        state,
        onNode(leased, i, "answer", (each) => each.tracking.answerDue(hasLease ? leaseMs : 0)),
      );
    };
    yield { name: () => `node ${i + 1} answers its polls`, take };
  }
  for (const i of unticked) {
    const take = (): State =>
      withCluster({ ...state, unticked: unticked.filter((each) => each !== i) }, ticked(cluster, i));
    yield { name: () => `node ${i + 1} ticks`, take };
  }
  if (has(state, "waits")) {
    const tracking = [...cluster.processes.keys()].filter((i) =>
      state.clients.some(({ trackers }) => trackers.has(i + 1)),
    );
    const take = (): State => withCluster({ ...spend(state, "waits"), unticked: tracking }, waited(cluster));
    yield { name: () => `${STEP_MS} ms pass`, take };
  }
  if (isRecalling(cluster) && isQuiet(cluster))
    yield { name: () => "all clients stop, and a lease passes", take: () => deserted(cluster) };
}

/** Every recall must end now. The cluster's own check then finds a request that still waits. */
function deserted(start: Cluster): State {
  let cluster = start;
  while (cluster.nowMs < start.nowMs + LEASE_MS) cluster = waited(cluster);
  for (const i of cluster.processes.keys()) cluster = ticked(cluster, i);
  if (isRecalling(cluster)) throw new Error("no deadlock: a recall outlasts its client's lease");
  return { cluster: { ...cluster, polled: [] }, clients: [], exchanges: [], left: {}, unticked: [] };
}

/** Takes two half steps, because a node would count a whole one as a pause. */
function waited(start: Cluster): Cluster {
  let cluster = { ...start, leasesMs: start.leasesMs.map((ms) => Math.max(0, ms - STEP_MS)) } as Cluster;
  for (const nowMs of [start.nowMs + STEP_MS / 2, start.nowMs + STEP_MS]) {
    for (const i of start.processes.keys()) cluster = onNode({ ...cluster, nowMs }, i, "begin", () => {});
  }
  return cluster;
}

function ticked(cluster: Cluster, i: number): Cluster {
  return onNode(cluster, i, "tick", (node) => node.tick());
}

/**
 * A write is acknowledged in the step that applies it. So the first check also shows that no node or client has a newer
 * value while this copy may be served.
 */
function checkCopy(state: State, client: number, key: string, looksInside: boolean): void {
  const copy = servedCopy(state, client, key);
  if (copy === undefined) return;
  const { floors, processes, nowMs } = state.cluster;
  const { version, node } = copy;
  if (version < (floors[key] ?? "")) {
    throw new Error(`C8 no client serves an older value: client ${client + 1} has ${version} after ${floors[key]}`);
  }
  const { node: tracker, hasLease } = processes[node - 1]!;
  const held = tracker.lines.get(key)?.copy;
  // An invalidation sets the expiry to 0 while it waits for the recall.
  const isHeld = held?.version === version && (held.expiresAtMs > nowMs || held.expiresAtMs === 0);
  if (looksInside && !isHeld && hasLease) {
    throw new Error(`a node holds what it has lent: ${key} ${version} at client ${client + 1}`);
  }
}

function servedCopy(
  { clients, cluster }: State,
  client: number,
  key: string,
): { version: string; node: number } | undefined {
  // A hit changes the client's counters.
  const { copies, trackers } = clone(clients[client]!);
  const copy = copies.find(key, cluster.nowMs, cluster.nowMs);
  for (const [node, tracker] of trackers) if (tracker === copy?.tracker) return { version: copy.value!.version, node };
  return undefined;
}

/** Runs one step on a clone of the client, and sends the request that the step returns. */
function onClient(
  state: State,
  i: number,
  node: number,
  work: (copies: NearCopies, tracker: Tracker) => Exchange | void,
): State {
  const client = clone(state.clients[i]!);
  const sent = work(client.copies, client.trackers.get(node)!);
  const exchanges = sent === undefined ? state.exchanges : [...state.exchanges, sent];
  return { ...state, clients: state.clients.with(i, client), exchanges };
}

/** Sends the replies to polls that the cluster's step has produced. */
function withCluster(state: State, cluster: Cluster): State {
  if (cluster.polled.length === 0) return { ...state, cluster };
  const exchanges = state.exchanges.map((exchange): Exchange => {
    if (exchange.type !== "poll") return exchange;
    const reply = cluster.polled.find(({ id }) => id === exchange.id)?.reply;
    return reply === undefined ? exchange : { ...exchange, stage: "answered", reply: asReceived(reply) };
  });
  return { ...state, cluster: { ...cluster, polled: [] }, exchanges };
}

function replaced(state: State, before: Exchange, after?: Exchange): State {
  const others = state.exchanges.filter((each) => each !== before);
  return { ...state, exchanges: after === undefined ? others : [...others, after] };
}

function momentOf({ cluster }: State): Moment {
  return { monotonicMs: cluster.nowMs, wallMs: cluster.nowMs };
}

function has({ left }: State, kind: keyof NearBudget): boolean {
  return (left[kind] ?? 0) > 0;
}

function spend(state: State, kind: keyof NearBudget): State {
  return { ...state, left: { ...state.left, [kind]: (state.left[kind] ?? 0) - 1 } };
}
