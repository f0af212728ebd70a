import type { Change, Copy } from "../../core/cache/line.ts";
import type { CacheResult, CacheHost } from "../../node/engine/cache/cache-host.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import { type CacheFloor, CacheJudge } from "../checks/cache-judge.ts";
import type { SimNode } from "../nodes/sim-node.ts";
import { check } from "../checks/violation.ts";
import type { World } from "../world.ts";

interface CacheAttempt {
  readonly node: SimNode;
  readonly floor: CacheFloor;
  readonly change: Omit<Change, "id"> | undefined;
  readonly text: string;
  cache: CacheHost | undefined;
  /** The request's id on its node, or 0 if it is not in flight there. */
  id: number;
}

export const simKeys = ["tea", "rice", "salt", "fish"] as const;
const CLIENTS = 8;
/**
 * The number of cache clients in runs that also have queues. Cache requests wait for no disk and are fast, so more
 * clients would use up most of a run's events.
 */
const CLIENTS_BESIDE_QUEUES = 1;
const ABANDONS = 0.04;
/** The fraction of writes with a TTL. */
const EXPIRING = 0.1;
const REFUSED_PAUSE_MS = 30;
const utf8 = new TextEncoder();
const text = new TextDecoder();

/** Clients that read and write a few cache keys through any node. No origin server stands behind the cache. */
export class CacheWorkload {
  readonly judge: CacheJudge;
  private readonly requests = new Set<CacheAttempt>();
  /**
   * Abandoned writes that the key's home node is still processing. They can invalidate newer values without writing
   * one.
   */
  private readonly abandoned = new Set<CacheAttempt>();
  private isStopped = false;
  private lastText = 0;
  /**
   * The number of evictions and of nodes leaving the cache, over all nodes. If it changes, a value may have been lost.
   */
  private disturbances = 0;

  constructor(
    private readonly world: World,
    private readonly nodes: readonly SimNode[],
    private readonly random: Prng,
  ) {
    this.judge = new CacheJudge((world.cacheBounds?.maxEntries ?? 0) > 2 * simKeys.length);
    const clients = world.shardChecks === undefined ? CLIENTS : CLIENTS_BESIDE_QUEUES;
    for (let client = 0; client < clients; client++) this.think();
  }

  get pending(): number {
    return this.requests.size;
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Checks that every value the node could serve right now is fresh (rules C1, C3). */
  request({ process, id }: SimNode): void {
    if (process?.cache === undefined) return;
    const { cache } = process;
    for (const key of simKeys) {
      const seen = cache.peek(key);
      for (const copy of [cache.recall(key) as Copy | undefined, seen?.copy]) {
        if (copy !== undefined && copy.version < this.judge.newest(key))
          this.judge.hit(this.judge.floor(key), copy.version, `node${id}`);
      }
      if (seen !== undefined) cache.remember(key, seen.copy, 1);
    }
  }

  nodeCrashed(node: SimNode): void {
    this.judge.disturbed();
    for (const request of this.requests) if (request.node === node) this.finish(request);
  }

  /** Liveness probe: writes `key` through one node and calls `done` once every node has read it. */
  probe(key: string, from: SimNode, done: () => void): void {
    const value = { body: utf8.encode(`probe ${++this.lastText}`), contentType: "" };
    const floor = this.judge.floor(key);
    this.judge.begins(key);
    from.process?.cache?.change(key, { value, condition: undefined, ttlMs: undefined }, (end) => {
      check(end.type === "written", "liveness", () => `${from.name} answers a write with ${JSON.stringify(end)}`);
      this.judge.changed(floor, end.version, text.decode(value.body));
      this.judge.ends(key);
      let left = this.nodes.length;
      for (const node of this.nodes) {
        const asked = this.judge.floor(key);
        node.process?.cache?.read(key, (found) => {
          check(found.type === "hit", "liveness", () => `${node.name} answers a read with ${JSON.stringify(found)}`);
          this.judge.hit(asked, found.copy.version, text.decode(found.copy.value.body));
          if (--left === 0) done();
        });
        node.process?.engine.wake();
      }
    });
    from.process?.engine.wake();
  }

  private think(): void {
    const thinkMs = -Math.log(1 - this.random.next()) * this.world.profile.thinkMs;
    this.world.scheduler.after(thinkMs, 0, () => this.act());
  }

  private act(): void {
    if (this.isStopped) return;
    const node = this.random.pick(this.nodes);
    if (node.process === undefined) {
      this.world.scheduler.after(REFUSED_PAUSE_MS, 0, () => this.act());
      return;
    }
    const key = this.random.pick(simKeys);
    const change = this.drawChange(key);
    const request: CacheAttempt = {
      node,
      floor: this.judge.floor(key),
      change,
      text: `${this.lastText}`,
      cache: undefined,
      id: 0,
    };
    if (change !== undefined) this.judge.begins(key);
    this.requests.add(request);
    this.world.trace.add(node.id, `receives a cache request for ${key}`, change?.condition ?? change?.value);
    // A paused node receives the request when it resumes.
    node.later(0, () => this.submit(request));
  }

  private drawChange(key: string): CacheAttempt["change"] {
    const { random } = this;
    const dice = random.next();
    if (dice < 0.6) return undefined;
    const newest = this.judge.newest(key);
    const condition = dice < 0.7 && newest !== "" ? { version: newest } : dice < 0.73 ? ("none" as const) : undefined;
    const value =
      dice > 0.96 ? undefined : { body: utf8.encode(`${++this.lastText}`), contentType: "application/json" };
    return { condition, value, ttlMs: random.chance(EXPIRING) ? 100 * random.next() : undefined };
  }

  private submit(request: CacheAttempt): void {
    const { node, floor, change } = request;
    const cache = node.process?.cache;
    if (cache === undefined || !this.requests.has(request)) return;
    request.cache = cache;
    this.watch(cache);
    const { key } = floor;
    if (change === undefined && this.random.chance(0.05)) {
      cache.invalidate(key);
      this.finish(request);
      return;
    }
    const line = change === undefined ? cache.peek(key) : undefined;
    if (line?.copy !== undefined) {
      this.answered(request, { type: "hit", copy: line.copy, by: "local", state: line.state });
      return;
    }
    const done = (end: CacheResult): void => this.answered(request, end);
    request.id = change === undefined ? cache.read(key, done) : cache.change(key, change, done);
    if (this.requests.has(request) && this.random.chance(ABANDONS)) this.abandonLater(request);
  }

  private abandonLater(request: CacheAttempt): void {
    request.node.later(this.random.next() * 20, () => {
      if (!this.requests.has(request)) return;
      request.cache?.cancel(request.id);
      this.judge.disturbed();
      this.finish(request);
    });
  }

  private answered(request: CacheAttempt, end: CacheResult): void {
    if (!this.requests.has(request)) return;
    const { judge } = this;
    const { floor, change, node, cache } = request;
    if (cache !== undefined) this.watch(cache);
    this.world.trace.add(node.id, `answers for ${floor.key}`, end);
    const value = change?.value && text.decode(change.value.body);
    const expected = typeof change?.condition === "object" ? change.condition.version : undefined;
    if (end.type === "hit") judge.hit(floor, end.copy.version, text.decode(end.copy.value.body));
    else if (end.type === "absent") judge.missed(floor);
    else if (end.type === "written") judge.changed(floor, end.version, value, expected);
    else if (end.type === "removed") judge.changed(floor, end.version, undefined, expected);
    else if (end.type === "mismatch") judge.refused(floor, end.version);
    // The node gave up, which has the same effect as a client disconnecting.
    else judge.disturbed();
    if (change?.ttlMs !== undefined) judge.disturbed();
    this.finish(request);
  }

  /** Checks the cache's size limits, and tells the judge about evictions and about nodes that left the cache. */
  private watch({ node }: CacheHost): void {
    const { entries, bytes, bounds } = node.lines;
    check(
      entries <= bounds.maxEntries && bytes <= bounds.maxBytes,
      "a cache stays in its bounds",
      () => `${entries} ${bytes}`,
    );
    let disturbances = 0;
    for (const { process } of this.nodes) {
      disturbances += (process?.cache?.node.counts.evictions ?? 0) + (process?.cache?.departures ?? 0);
    }
    // If all members of the cache leave at once, they remain the homes of their keys and have no node to hand their
    // values to, so values may be lost.
    const isEmptying = this.nodes.some(
      ({ id, isStopping, process }) => isStopping && process?.cache?.ring.nodes.includes(id),
    );
    if (isEmptying || disturbances !== this.disturbances) this.judge.disturbed();
    this.disturbances = disturbances;
    for (const request of this.abandoned) if (!isAtWork(request)) this.forget(request);
  }

  private finish(request: CacheAttempt): void {
    this.requests.delete(request);
    if (request.change !== undefined) {
      if (isAtWork(request)) this.abandoned.add(request);
      else this.judge.ends(request.floor.key);
    }
    this.think();
  }

  private forget(request: CacheAttempt): void {
    this.abandoned.delete(request);
    this.judge.ends(request.floor.key);
  }
}

/** Whether the node still waits for ownership of the key, for this write or a later one. */
function isAtWork({ node, cache, floor }: CacheAttempt): boolean {
  if (cache === undefined || node.process?.cache !== cache) return false;
  const state = cache.node.lines.get(floor.key)?.state;
  return state === "IM" || state === "SM";
}
