/** Neither side of a near cache can make the other reach an assertion or miscount, whatever it sends (rule C8). */
import { afterEach, expect, test } from "bun:test";
import type { CacheNode } from "../../../../src/core/cache/cache-node.ts";
import { LEASE_MS } from "../../../../src/core/cache/lease.ts";
import { asReceived } from "../../../../src/sim/workloads/poll-replies.ts";
import { Tracker, NearCopies } from "../../../../src/core/cache/near-copies.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { CacheCluster } from "../../../support/cache/cache-cluster.ts";
import { fixedAndVariedSeeds, fixedSeeds } from "../../../support/seed.ts";

const RUNS = Number(process.env["MUFAKAT_TRACKING_RUNS"] ?? 8);
const SEEDS = fixedAndVariedSeeds(0, RUNS);
const FIXED_SEEDS = fixedSeeds(0, RUNS);
const STEPS = 1_500;
const HUGE = Number.MAX_SAFE_INTEGER;
const KEYS = ["1a", "1b", "2a", "2b", "2c"];
const INTENTS = ["reading", "reading", "reading", "reading", "resting", "leaving"] as const;
const REAL_LIMITS = { ...limits };
const SMALL_LIMITS = { maxBorrowers: 3, maxLoans: 4, maxRecalls: 1, maxBorrowerRestMs: 3_000, slowClientMs: 500 };

afterEach(() => void Object.assign(limits, REAL_LIMITS));

/** Two nodes. The clients of the first use each other's ids, repeat rounds and acknowledge what they like. */
class UnrulyClients {
  readonly cluster: CacheCluster;
  polls = 0;
  private lastClientId = 0;
  private identity = 1;

  constructor(private readonly prng: Prng) {
    const bounds = { maxEntries: prng.pick([2, 4, 100]), maxBytes: 100_000, maxUnpacked: prng.pick([0, 4]) };
    this.cluster = new CacheCluster(2, bounds, prng.pick(["none", "store"] as const));
  }

  get node(): CacheNode {
    return this.cluster.at(1);
  }

  act(): void {
    const { prng, cluster, node } = this;
    const key = prng.pick(KEYS);
    const through = 1 + prng.int(2);
    const clientId = Math.max(0, this.lastClientId + 1 - prng.int(4));
    const roll = prng.int(200);
    if (roll < 50) this.poll(clientId);
    else if (roll < 110) this.fetchTracked(key, clientId);
    else if (roll < 140) cluster.write(through, key, "v", { ttlMs: prng.pick([undefined, 1, 400, 1_500, 2 ** 40]) });
    else if (roll < 144) cluster.remove(through, key);
    else if (roll < 148) cluster.giveUp(through, key);
    else if (roll < 152) node.resize(prng.pick([0, 100_000, 100_000, 100_000]), 2);
    else if (roll < 153) this.rejoin();
    else this.pass(prng.pick([0, 20, 100, 100, 100, 2_000]));
    node.tracking.answerDue(prng.pick([0, 300, LEASE_MS, LEASE_MS]));
    cluster.settle();
  }

  pass(ms: number): void {
    this.cluster.nowMs += ms;
    this.node.tick();
  }

  private poll(clientId: number): void {
    const { prng, node } = this;
    const id = ++this.polls;
    const round = prng.chance(0.95) ? id : prng.pick([1, HUGE]);
    const poll = { clientId, round, acked: prng.pick([0, 1, 3, HUGE]), intent: prng.pick(INTENTS), hits: 2 ** 32 };
    node.tracking.setOpen(prng.chance(0.95));
    node.poll(id, poll, () => ++this.lastClientId);
  }

  private fetchTracked(key: string, clientId: number): void {
    const { cluster, node } = this;
    if (this.prng.chance(0.7)) cluster.read(1, key);
    const { version = "", expiresAtMs = Infinity } = node.lines.get(key)?.copy ?? {};
    node.track(key, version, clientId, node.tracking.copyTtlMs(expiresAtMs - cluster.nowMs));
  }

  private rejoin(): void {
    this.cluster.change({ type: "leave", node: 1, identity: this.identity });
    this.identity += 2;
    this.cluster.change({ type: "join", node: 1, identity: this.identity });
  }
}

test.each(SEEDS)("seed %d: a node counts its tracked copies, ends them all and answers each poll once", (seed) => {
  Object.assign(limits, SMALL_LIMITS);
  const clients = new UnrulyClients(new Prng(seed));
  const { cluster, node } = clients;
  for (let step = 0; step < STEPS; step++) {
    clients.act();
    const copies = [...node.lines.byKey.allUnpacked()].flatMap(({ tracked }) => tracked?.trackedClients ?? []);
    expect(node.tracking.copies).toBe(copies.length);
  }
  for (let ms = 0; ms < 2 * limits.maxBorrowerRestMs; ms += 100) {
    clients.pass(100);
    node.tracking.answerDue(LEASE_MS);
    cluster.settle();
  }
  if (FIXED_SEEDS.includes(seed)) expect(node.tracking.counts.tracked).toBeGreaterThan(0);
  expect([node.tracking.copies, node.tracking.clients, node.lines.oldestTracked]).toEqual([0, 0, undefined]);
  expect(cluster.answeredPolls.toSorted((a, b) => a - b)).toEqual(
    Array.from({ length: clients.polls }, (_, at) => at + 1),
  );
});

test.each(SEEDS)("seed %d: a near cache keeps to its size whatever the nodes reply", (seed) => {
  const prng = new Prng(seed);
  const maxBytes = prng.pick([500, 1_500, 2_500]);
  const copies = new NearCopies(maxBytes);
  const trackers = [new Tracker(), new Tracker()];
  const replies: (() => void)[] = [];
  const number = (): number => prng.pick([0, -1, 0.5, 1_000, HUGE, NaN]);
  for (let step = 0; step < STEPS; step++) {
    const now = { monotonicMs: step, wallMs: step };
    const key = prng.pick(KEYS);
    const tracker = prng.pick(trackers);
    if (prng.chance(0.3)) {
      const poll = copies.poll(tracker, prng.pick(INTENTS));
      const clientId = prng.chance(0.9) ? 1 : number();
      const reply = {
        clientId,
        recalled: [key, key, "unknown"],
        recalls: number(),
        leaseMs: number(),
        barredMs: prng.int(3),
      };
      replies.push(() => copies.polled(tracker, poll, now, asReceived(reply)));
    } else if (copies.find(key, step, step) === undefined && copies.fetchTracked(key, tracker, now)) {
      const value = { text: "x".repeat(prng.pick([0, 5, 400, 2_000])), version: "1", expiresInMs: number() };
      replies.push(() => copies.fetched(key, prng.chance(0.9) ? value : undefined));
    }
    replies.splice(prng.int(replies.length + 1), 1)[0]?.();
    expect(copies.bytes).toBeLessThanOrEqual(maxBytes);
  }
  if (FIXED_SEEDS.includes(seed)) expect(copies.counts.invalidations).toBeGreaterThan(0);
  const refusal = { clientId: 0, recalled: [], recalls: 0, leaseMs: 0, barredMs: 0 };
  for (const tracker of trackers)
    copies.polled(tracker, copies.poll(tracker, "leaving"), { monotonicMs: 0, wallMs: 0 }, refusal);
  expect([copies.entries, copies.bytes]).toEqual([0, 0]);
});
