import { CacheNode } from "../../../src/core/cache/cache-node.ts";
import type { Outcome } from "../../../src/core/cache/line.ts";
import { type CacheBounds, sizeOf } from "../../../src/core/cache/lines.ts";
import type { LineState } from "../../../src/core/cache/line-table.ts";
import type { CacheMessage, Value } from "../../../src/core/cache/messages.ts";
import type { CacheEffect } from "../../../src/core/cache/cache-context.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { changedRoster, emptyRoster, type Roster } from "../../../src/core/control/roster.ts";
import { ClientJudge, type ClientRequest } from "../locks/client-judge.ts";

const NODES = 4;
const NO_LINES: Record<LineState, number> = { M: 0, E: 0, S: 0, I: 0, IS: 0, IM: 0, SM: 0, EM: 0, SI: 0 };
const utf8 = new TextEncoder();

/** The relative frequency of each action. */
const WEIGHTS = {
  read: 3,
  change: 3,
  giveUp: 1,
  wait: 1,
  lease: 1,
  joinOrLeave: 1,
  enter: 2,
  settle: 2,
  store: 2,
  deliver: 6,
  count: 1,
  depart: 2,
  burst: 1,
} as const;
type Act = keyof typeof WEIGHTS;
const acts = (Object.keys(WEIGHTS) as Act[]).flatMap((act) => Array.from({ length: WEIGHTS[act] }, () => act));

interface Member {
  readonly place: number;
  readonly cache: CacheNode;
  identity: number;
  hasLease: boolean;
  /** Rosters that the node has not received yet. */
  readonly rosters: Roster[];
}

interface Packet {
  readonly from: number;
  readonly to: number;
  readonly epoch: number;
  readonly message: CacheMessage;
}

interface PendingRequest extends ClientRequest {
  readonly at: Member;
}

interface Stored {
  readonly value: Value | undefined;
  readonly version: string;
  readonly fence: string;
}

/**
 * Runs random actions on cache nodes. Clients read, write, remove and cancel. Values expire or are evicted, leases
 * lapse, nodes leave and rejoin, messages and the store are delayed, and lines are packed and unpacked.
 *
 * Every read is checked, and the line counters are verified at random times. At the end, every request must have an
 * answer and every home must know the exact holders of its keys.
 */
export class RandomCache {
  private readonly random: Prng;
  private readonly bounds: CacheBounds;
  private readonly members: Member[];
  private readonly keys: string[];
  private readonly links = new Map<string, Packet[]>();
  private readonly requests = new Map<number, PendingRequest>();
  private readonly judge: ClientJudge;
  private readonly stored = new Map<string, Stored>();
  /** In a calm run no value may be lost: a store keeps it, or nodes have enough room and hand it over on leaving. */
  private readonly isCalm: boolean;
  /** Pending store operations and replies. */
  private readonly later: (() => void)[] = [];
  private roster: Roster = emptyRoster;
  /** The roster of each epoch. */
  private readonly decided = new Map<number, Roster>();
  private nowMs = 0;
  private lastId = 0;
  private lastIdentity = 0;

  constructor(
    seed: number,
    private readonly backing: "none" | "store",
  ) {
    const random = (this.random = new Prng(seed));
    this.isCalm = random.chance(0.4);
    this.judge = new ClientJudge(this.isCalm && backing === "store");
    this.bounds = {
      maxEntries: this.isCalm && backing === "none" ? 10_000 : random.pick([1, 8, 40, 1_000]),
      maxBytes: this.isCalm && backing === "none" ? 100_000_000 : random.pick([6_000, 40_000, 300_000, 10_000_000]),
      maxUnpacked: random.pick([0, 2, 6, 16]),
    };
    this.keys = Array.from(
      { length: random.pick([2, 3 + random.int(20), 150]) },
      (_, i) => `${"abcdéfgh日"[i % 9]}${i}`,
    );
    const place = (key: string, nodes: readonly number[]): number => nodes[(key.charCodeAt(0) * 7) % nodes.length] ?? 0;
    this.members = Array.from({ length: NODES }, (_, i) => ({
      place: i + 1,
      identity: ++this.lastIdentity,
      hasLease: false,
      rosters: [],
      cache: new CacheNode({ self: i + 1, bounds: this.bounds, place, backing }),
    }));
    this.decide(...this.members.map(({ place: node, identity }) => ({ type: "join" as const, node, identity })));
  }

  /** The number of requests that have ended. */
  get ended(): number {
    return this.lastId - this.requests.size;
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) this[this.random.pick(acts)](this.random.pick(this.members));
    for (const member of this.members) this.count(member);
    this.finish();
    for (const member of this.members) this.count(member);
    this.judge.finish();
  }

  private read(member: Member): void {
    if (this.isClosed(member)) return;
    const { cache } = this.begin(member);
    const key = this.random.pick(this.keys);
    const id = this.ask(member, key);
    const kept = cache.recall(key) as { readonly version: string; readonly state: LineState } | undefined;
    const seen = cache.peek(key);
    if (seen !== undefined) {
      const made = { version: seen.copy.version, state: seen.state };
      if (kept !== undefined && (kept.version !== made.version || kept.state !== made.state)) {
        throw new Error(
          `the reply cached for ${kept.version} in ${kept.state} was reused for ${made.version} in ${made.state}`,
        );
      }
      cache.lines.remember(key, made, 1_000_000);
      this.answered(id, { type: "hit", copy: seen.copy, by: "local", state: seen.state });
      return;
    }
    if (kept !== undefined) throw new Error(`a cached reply outlived the line of ${key}`);
    cache.read(id, key);
    this.carryOut(member);
    if (this.random.chance(0.2)) this.abandon(member, id, key);
  }

  private change(member: Member): void {
    if (this.isClosed(member)) return;
    const { cache } = this.begin(member);
    const { random } = this;
    const key = random.pick(this.keys);
    const floor = this.judge.floor(key);
    const condition = random.chance(0.3)
      ? random.chance(0.3) || floor === ""
        ? ("none" as const)
        : { version: floor }
      : undefined;
    const id = this.ask(member, key, typeof condition === "object" ? condition.version : condition);
    const body = utf8.encode(`${id} ${"x".repeat(random.pick([1, 50, 700, 1_500, random.int(9_000), 40_000]))}`);
    const value =
      !this.isCalm && random.chance(0.1)
        ? undefined
        : { body, contentType: random.pick(["application/json", "text/plain"]) };
    const ttlMs = !this.isCalm && value !== undefined && random.chance(0.2) ? 1 + random.int(60) : undefined;
    cache.change(key, { id, condition, value, ttlMs });
    this.carryOut(member);
    if (random.chance(0.1)) this.abandon(member, id, key);
  }

  private abandon(member: Member, id: number, key: string): void {
    if (!this.requests.delete(id)) return;
    member.cache.cancel(id, key);
    this.carryOut(member);
  }

  private giveUp(member: Member): void {
    const key = this.random.pick(this.keys);
    this.begin(member).cache.giveUp(key);
    this.carryOut(member);
  }

  private wait(): void {
    this.nowMs += this.random.int(20);
  }

  private lease(member: Member): void {
    if (member.cache.epoch === 0) return;
    // Only a member of the latest roster gets a lease (rule C2).
    const isMember = this.roster.members.some(({ identity }) => identity === member.identity);
    member.hasLease = member.hasLease ? !this.random.chance(0.3) : isMember;
    this.begin(member);
    this.carryOut(member);
  }

  private joinOrLeave(member: Member): void {
    if (!this.random.chance(0.15)) return;
    const { place: node, identity, rosters } = member;
    const isMember = this.roster.members.some((each) => each.node === node);
    const staying = this.roster.members.filter((each) => !each.isLeaving);
    if (isMember && ((this.isCalm && this.backing === "none") || this.random.chance(0.4))) {
      const known = this.roster.members.find((each) => each.node === node);
      const isAwaited = [...this.requests.values()].some(({ at }) => at === member);
      if (!isAwaited && staying.length > 1 && known?.identity === identity && !known.isLeaving)
        this.decide({ type: "retire", node, identity });
    } else if (isMember && this.roster.members.length > 1) {
      // A node is removed only after its lease has expired.
      member.hasLease = false;
      this.begin(member);
      this.decide({
        type: "leave",
        node,
        identity: this.roster.members.find((each) => each.node === node)?.identity ?? 0,
      });
    } else if (!isMember && rosters.length === 0) this.decide({ type: "join", node, identity });
  }

  /** A leaving node hands over some lines, and leaves once it has none. */
  private depart(member: Member): void {
    const self = this.rosterOf(member).members.find(({ identity }) => identity === member.identity);
    if (self?.isLeaving !== true) return;
    const { cache } = this.begin(member);
    cache.depart(1 + this.random.int(30));
    this.carryOut(member);
    const isMember = this.roster.members.some(({ identity }) => identity === member.identity);
    if (cache.lines.entries > 0 || !isMember || this.roster.members.length < 2) return;
    member.hasLease = false;
    this.begin(member);
    this.decide({ type: "leave", node: member.place, identity: member.identity });
  }

  /** Sends many requests at once, which makes the node pack and unpack lines. */
  private burst(member: Member): void {
    if (this.random.chance(0.9)) return;
    for (let i = 0; i < 20; i++) this[this.random.pick(["read", "change"] as const)](member);
  }

  /** Delivers the next roster to the node. */
  private enter(member: Member): void {
    const roster = member.rosters.shift();
    if (roster === undefined) return;
    const { cache } = this.begin(member);
    const self = roster.members.find(({ identity }) => identity === member.identity);
    if (self !== undefined && (cache.epoch > 0 || self.since === roster.epoch)) {
      cache.enter(roster);
      if (self.since === roster.epoch) member.hasLease = this.roster.members.some(({ id }) => id === self.id);
    } else if (cache.epoch > 0) {
      cache.leave();
      member.hasLease = false;
      member.identity = ++this.lastIdentity;
    }
    this.carryOut(member);
  }

  private settle(member: Member): void {
    if (member.cache.epoch === 0) return;
    this.begin(member).cache.settle(1 + this.random.int(6));
    this.carryOut(member);
  }

  private store(): void {
    this.later.splice(this.random.int(this.later.length + 1), 1)[0]?.();
  }

  private deliver(): void {
    for (const packets of this.links.values()) {
      const [packet] = packets;
      if (packet === undefined || this.random.chance(0.3)) continue;
      const to = this.members.find(({ identity }) => identity === packet.to);
      if (to !== undefined && (to.cache.epoch === 0 || packet.epoch > to.cache.epoch)) continue;
      packets.shift();
      const from = to && this.rosterOf(to).members.find(({ identity }) => identity === packet.from);
      if (to === undefined || from === undefined) continue;
      this.begin(to).cache.receive(from.node, packet.epoch, packet.message);
      this.carryOut(to);
    }
  }

  /** Counts the node's lines and checks the result against its counters and bounds. */
  private count({ cache: { lines } }: Member): void {
    const states = { ...NO_LINES };
    let entries = 0;
    let bytes = 0;
    const add = (key: string, state: LineState, value: Value | undefined): void => {
      states[state]++;
      if (value !== undefined) [entries, bytes] = [entries + 1, bytes + sizeOf(key, value)];
    };
    for (const { key, state, copy } of lines.byKey.allUnpacked()) add(key, state, copy?.value);
    for (const { key } of lines.recent()) {
      const line = lines.findPacked(key);
      if (line !== undefined) add(key, line.state, line.copy.value);
    }
    const counted = JSON.stringify({ entries, bytes, states });
    const told = JSON.stringify({ entries: lines.entries, bytes: lines.bytes, states: lines.states });
    if (counted !== told) throw new Error(`counted ${counted}, but the node reports ${told}`);
    if (entries > this.bounds.maxEntries || bytes > this.bounds.maxBytes)
      throw new Error(`the cache exceeds its bounds: ${counted}`);
  }

  private begin(member: Member): Member {
    member.cache.begin(this.nowMs, member.hasLease);
    return member;
  }

  /** A leaving node has answered all its clients and accepts no new requests. */
  private isClosed({ identity }: Member): boolean {
    return this.roster.members.some((each) => each.identity === identity && each.isLeaving);
  }

  private ask(at: Member, key: string, needs?: string): number {
    this.requests.set(++this.lastId, { key, floor: this.judge.floor(key), needs, at });
    return this.lastId;
  }

  private answered(id: number, outcome: Outcome): void {
    const request = this.requests.get(id);
    if (request === undefined) return;
    this.requests.delete(id);
    this.judge.ended(request, outcome);
  }

  private decide(...changes: Parameters<typeof changedRoster>[1]): void {
    this.roster = changedRoster(this.roster, changes);
    this.decided.set(this.roster.epoch, this.roster);
    for (const { rosters } of this.members) rosters.push(this.roster);
  }

  /** Returns the roster of the node's current epoch. */
  private rosterOf({ cache }: Member): Roster {
    return this.decided.get(cache.epoch) ?? emptyRoster;
  }

  private carryOut(member: Member): void {
    for (let effects = member.cache.takeEffects(); effects.length > 0; effects = member.cache.takeEffects()) {
      for (const effect of effects) this.act(member, effect);
    }
  }

  /** Completes all pending work, then checks that every request has an answer and every directory is exact. */
  private finish(): void {
    for (let round = 0; ; round++) {
      if (round > 5_000) throw new Error("the cluster does not become idle");
      for (const member of this.members) while (member.rosters.length > 0) this.enter(member);
      const there = this.members.filter((member) => this.isThere(member));
      for (const member of there) {
        member.hasLease = true;
        this.begin(member).cache.settle(Infinity);
        if (this.isClosed(member)) member.cache.depart(10);
        this.carryOut(member);
      }
      while (this.later.length > 0) this.store();
      this.deliver();
      const isSilent = [...this.links.values()].every((packets) => packets.length === 0);
      const isEmpty = there.every((member) => !this.isClosed(member) || member.cache.lines.entries === 0);
      if (isSilent && this.later.length === 0 && round > 20 && (isEmpty || round > 1_000)) {
        if (!isEmpty) throw new Error("a leaving node never hands over all its lines");
        break;
      }
    }
    for (const { at, key } of this.requests.values())
      if (this.isThere(at)) throw new Error(`a request was never answered: ${key}`);
    for (const member of this.members.filter((each) => this.isThere(each))) this.compare(member);
  }

  private isThere({ cache, identity }: Member): boolean {
    return cache.epoch > 0 && this.roster.members.some((each) => each.identity === identity);
  }

  /** Checks the home's directory against the lines that the nodes hold. It reads private fields. */
  private compare({ cache }: Member): void {
    const inner = cache as unknown as {
      directory: Record<"busy" | "early" | "loads", { size: number }> & {
        entries: { get(key: string): { holders: number; state: string } | undefined };
      };
      controller: Record<"savings" | "stalled", { size: number }>;
      context: { isHome(key: string): boolean };
    };
    if (!cache.isSettled) throw new Error("a node never finishes entering its epoch");
    const { busy, early, loads } = inner.directory;
    const sizes = [busy.size, early.size, loads.size, inner.controller.savings.size, inner.controller.stalled.size];
    if (sizes.some((size) => size > 0)) throw new Error(`pending work remains: ${sizes.join()}`);
    for (const key of this.keys.filter((each) => inner.context.isHome(each))) {
      let holders = 0;
      let states = "";
      for (const { node, slot } of this.roster.members) {
        const { cache: other } = this.members.find(({ place }) => place === node) as Member;
        const state = other.lines.get(key)?.state ?? "I";
        if (state !== "I") holders |= 1 << slot;
        states += `${state} `;
      }
      const entry = inner.directory.entries.get(key);
      if ((entry?.holders ?? 0) !== holders)
        throw new Error(`the home records holders ${entry?.holders} in ${entry?.state}, not ${holders}: ${states}`);
      if (/[ME]/.test(states) !== (entry?.state === "Owned"))
        throw new Error(`the home records ${entry?.state}, but the lines are ${states}`);
    }
  }

  private act(member: Member, effect: CacheEffect): void {
    switch (effect.type) {
      case "answer":
        this.answered(effect.id, effect.outcome);
        return;
      case "send": {
        const to = this.rosterOf(member).members.find(({ node }) => node === effect.to)?.identity ?? 0;
        const link = `${member.identity} ${to}`;
        const packets = this.links.get(link) ?? [];
        packets.push({ from: member.identity, to, epoch: effect.epoch, message: effect.message });
        this.links.set(link, packets);
        return;
      }
      case "save":
        this.later.push(() => this.save(member, effect));
        return;
      case "load":
        this.later.push(() => this.load(member, effect));
        return;
      case "polled":
      case "round":
    }
  }

  /** Like the Redis store, accepts only a version above every version and fence that it has seen (rule C7). */
  private save(member: Member, { key, version, change }: CacheEffect & { type: "save" }): void {
    const { version: newest = "", fence = "" } = this.stored.get(key) ?? {};
    if (this.random.chance(0.1)) {
      this.reply(member, ({ cache }) => cache.saved(change.id, "unsaved"));
      return;
    }
    const isNewer = version > newest && version > fence;
    if (isNewer) this.stored.set(key, { value: change.value, version, fence });
    this.reply(member, ({ cache }) => cache.saved(change.id, isNewer ? "saved" : "unsure"));
  }

  private load(member: Member, { id, key, fence }: CacheEffect & { type: "load" }): void {
    const { value, version = "", fence: before = "" } = this.stored.get(key) ?? {};
    this.stored.set(key, { value, version, fence: fence > before ? fence : before });
    const found = value && {
      type: "value" as const,
      copy: { value, version, expiresInMs: undefined },
      by: "store" as const,
    };
    this.reply(member, ({ cache }) => cache.loaded(id, found ?? { type: "nothing" }));
  }

  private reply(member: Member, answer: (member: Member) => void): void {
    this.later.push(() => {
      answer(this.begin(member));
      this.carryOut(member);
    });
  }
}
