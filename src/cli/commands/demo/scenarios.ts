/** The scenarios of `mufakat demo`, in the order in which they run. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Stage, StageNode } from "./stage.ts";

interface Grant {
  readonly fencing_token: number;
}

interface Refusal {
  readonly error: { readonly code: string; readonly details?: { readonly cycle?: unknown } };
}

const CLIENTS = 3;
const ROUNDS = 10;

/** Three clients on different nodes contend for one lock. */
export async function contendedLock(stage: Stage): Promise<void> {
  stage.tell(`Locks: ${CLIENTS} clients on ${CLIENTS} nodes acquire the same lock ${ROUNDS} times each.`);
  let inside = 0;
  let most = 0;
  const tokens: number[] = [];
  const client = async (number: number): Promise<void> => {
    const node = stage.at(number);
    for (let round = 0; round < ROUNDS; round++) {
      const owner = `client-${number}`;
      const grant = await stage.succeed<Grant>(node, "POST", `/lock/orders?owner=${owner}&ttl=60&timeout=30`);
      inside += 1;
      most = Math.max(most, inside);
      tokens.push(grant.fencing_token);
      // Hold the lock for a round trip, so that a second holder would overlap with this one.
      await stage.succeed(node, "GET", "/lock/orders");
      inside -= 1;
      await stage.succeed(node, "DELETE", `/lock/orders?owner=${owner}`);
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, (_, number) => client(number)));
  const rise = tokens.every((token, index) => index === 0 || token > (tokens[index - 1] ?? 0));
  const range = `${tokens.length} grants, tokens ${tokens[0]} to ${tokens.at(-1)}`;
  stage.claim("a lock has one holder at a time, and fencing tokens increase", most === 1 && rise, range);
}

/** Two owners take two locks in opposite order. */
export async function deadlock(stage: Stage): Promise<void> {
  stage.tell("Deadlock: ayu holds x and wants y; budi holds y and wants x.");
  const first = stage.at(0);
  const second = stage.at(1);
  await stage.succeed(first, "POST", "/lock/x?owner=ayu&ttl=60");
  await stage.succeed(second, "POST", "/lock/y?owner=budi&ttl=60");
  const waiting = stage.succeed<Grant>(first, "POST", "/lock/y?owner=ayu&ttl=60&timeout=10");
  await stage.until("ayu to queue for y", async () => {
    const { waiters } = await stage.succeed<{ readonly waiters: readonly unknown[] }>(second, "GET", "/lock/y");
    return waiters.length === 1;
  });
  const startMs = performance.now();
  const { status, body } = await stage.request<Refusal>(second, "POST", "/lock/x?owner=budi&ttl=60&timeout=10");
  const tookMs = performance.now() - startMs;
  const cycle = body.error.details?.cycle;
  stage.tell(`  ${JSON.stringify(cycle)}`);
  await stage.succeed(second, "DELETE", "/lock/y?owner=budi");
  await waiting;
  const refused = status === 409 && body.error.code === "deadlock" && Array.isArray(cycle) && cycle.length > 1;
  stage.claim("a request that would deadlock is refused, with the cycle", refused, `409 after ${tookMs.toFixed(0)} ms`);
}

interface Root {
  readonly leader: string | null;
}

async function leaderOf(stage: Stage, from: readonly StageNode[]): Promise<StageNode> {
  return stage.until("a leader", async () => {
    const roots = await Promise.all(from.map((node) => stage.succeed<Root>(node, "GET", "/")));
    const [first] = roots;
    return roots.every(({ leader }) => leader === first?.leader) && from.find(({ id }) => id === first?.leader);
  });
}

interface Held {
  readonly owners: readonly string[];
  readonly fencing_token: number;
}

/** @returns the leader that was killed */
export async function failover(stage: Stage): Promise<StageNode> {
  const leader = await leaderOf(stage, stage.nodes);
  const [witness = leader] = stage.others(leader);
  stage.tell(`Failover: a client acquires a lock, then the leader ${leader.id} is killed with SIGKILL.`);
  const kept = await stage.succeed<{ readonly fencing_token: number }>(witness, "POST", "/lock/kept?owner=ayu&ttl=60");
  stage.kill(leader);
  const startMs = performance.now();
  await stage.until("a write after the leader's crash", async () => {
    return (await stage.request(witness, "POST", "/lock/next?owner=budi&ttl=60")).status === 200;
  });
  const tookMs = performance.now() - startMs;
  stage.claim("the cluster survives a leader crash", true, `the next write succeeded after ${tookMs.toFixed(0)} ms`);
  for (const [claim, node] of [
    ["acknowledged writes survive", witness],
    ["the crashed node restarts and catches up", leader],
  ] as const) {
    const held = await stage.until("the lock", () => stage.succeed<Held>(node, "GET", "/lock/kept"));
    const same = held.owners[0] === "ayu" && held.fencing_token === kept.fencing_token;
    stage.claim(claim, same, `${node.id} reports that ayu holds the lock with token ${held.fencing_token}`);
  }
  return leader;
}

interface Delivery {
  readonly ack_token: string;
  readonly attempt: number;
  readonly data: number;
}

const MESSAGES = 200;
const TAKEN_BY_THE_FIRST = 20;

/** A consumer receives messages and never acks them. */
export async function crashingConsumer(stage: Stage): Promise<void> {
  stage.tell(
    `Queue: ${MESSAGES} messages; a consumer takes ${TAKEN_BY_THE_FIRST} and crashes, another one takes the rest.`,
  );
  const messages = Array.from({ length: MESSAGES }, (_, data) => ({ data }));
  for (let at = 0; at < MESSAGES; at += 50) {
    await stage.succeed(stage.at(at), "POST", "/queue/orders/batch", { messages: messages.slice(at, at + 50) });
  }
  const take = async (node: number, max: number): Promise<readonly Delivery[]> => {
    const path = "/queue/orders/receive";
    const body = { max, wait: 1, visibility: 2 };
    return (await stage.succeed<{ readonly messages: readonly Delivery[] }>(stage.at(node), "POST", path, body))
      .messages;
  };
  const lost = await take(1, TAKEN_BY_THE_FIRST);
  const done = new Set<number>();
  let again = 0;
  await stage.until("every message", async () => {
    const deliveries = await take(2, 50);
    if (deliveries.length === 0) return done.size === MESSAGES;
    again += deliveries.filter(({ attempt }) => attempt > 1).length;
    await stage.succeed(stage.at(3), "POST", "/queue/ack", {
      ack_tokens: deliveries.map(({ ack_token }) => ack_token),
    });
    for (const { data } of deliveries) done.add(data);
    return done.size === MESSAGES;
  });
  const seen = `${done.size} of ${MESSAGES} acked, ${again} redelivered`;
  stage.claim("a consumer crash loses no messages", done.size === MESSAGES && again >= lost.length, seen);
}

interface CachedValue {
  readonly data: number;
  readonly served_by: string;
}

/** Pauses a node that holds a copy, overwrites the value elsewhere, and reads from the node as soon as it resumes. */
export async function pausedReader(stage: Stage, reader: StageNode): Promise<void> {
  const [writer = reader] = stage.others(reader);
  stage.tell(
    `Cache: ${reader.id} caches a value and is paused. Another node overwrites the value, then ${reader.id} resumes.`,
  );
  await stage.succeed(writer, "POST", "/cache/price", { data: 1 });
  await stage.until("a local copy on the node", async () => {
    return (await stage.succeed<CachedValue>(reader, "GET", "/cache/price")).served_by === "local";
  });
  stage.freeze(reader);
  const startMs = performance.now();
  let tookMs: number;
  try {
    await stage.until("a write while the node is paused", async () => {
      return (await stage.request(writer, "POST", "/cache/price", { data: 2 })).status === 200;
    });
  } finally {
    tookMs = performance.now() - startMs;
    stage.wake(reader);
  }
  const read = await stage.until("a reply from the resumed node", async () => {
    const { status, body } = await stage.request<CachedValue>(reader, "GET", "/cache/price");
    return status === 200 ? body : undefined;
  });
  const seen = `it returned ${read.data}; the write waited ${tookMs.toFixed(0)} ms for its lease to expire`;
  stage.claim("a read never returns a stale value", read.data === 2, seen);
}

interface Status {
  readonly primary: string;
  readonly byzantine_nodes: readonly string[];
}

/** Verifies a proof using only the public keys. @returns the verdict, or undefined if the proof is invalid */
type Verify = (proofFile: string) => Promise<string | undefined>;

/** Makes the primary send conflicting proposals, then verifies the evidence against it. */
export async function lyingPrimary(stage: Stage, verify: Verify): Promise<void> {
  const [first, ...rest] = stage.nodes;
  if (first === undefined) return;
  const submitted = async (through: StageNode, amount: number): Promise<unknown> =>
    stage.until("an entry in the ledger", async () => {
      const { status, body } = await stage.request(through, "POST", "/pbft/request", { transfer: amount });
      return status === 200 ? body : undefined;
    });
  stage.tell("Ledger: a client appends an entry and verifies its certificate with the nodes' public keys.");
  const entry = await submitted(first, 1);
  const said = await verify(kept(stage, "entry.json", entry));
  stage.claim("a ledger entry can be verified offline", said !== undefined, said ?? "verification failed");

  const { primary } = await stage.succeed<Status>(first, "GET", "/pbft/status");
  const liar = stage.nodes.find(({ id }) => id === primary) ?? first;
  const honest = [first, ...rest].filter((node) => node !== liar);
  stage.tell(`  The primary ${liar.id} starts sending conflicting proposals.`);
  await stage.succeed(liar, "POST", "/pbft/simulate-byzantine?behavior_type=equivocator");
  for (const [amount, node] of honest.entries()) await submitted(node, amount + 2);
  await stage.until("every honest node to report the faulty primary", async () => {
    const all = await Promise.all(honest.map((node) => stage.succeed<Status>(node, "GET", "/pbft/status")));
    return all.every(({ byzantine_nodes }) => byzantine_nodes.includes(liar.id));
  });
  const [witness = first] = honest;
  const evidence = await stage.succeed(witness, "GET", "/pbft/evidence");
  const proven = await verify(kept(stage, "evidence.json", evidence));
  stage.claim(
    "a Byzantine node is detected and the ledger continues",
    true,
    `${honest.length} of ${honest.length} name ${liar.id}`,
  );
  stage.claim(
    "the evidence can be verified offline",
    proven?.includes(liar.id) === true,
    proven ?? "verification failed",
  );
}

function kept(stage: Stage, name: string, value: unknown): string {
  const path = join(stage.dataDirectory, name);
  writeFileSync(path, JSON.stringify(value));
  return path;
}
