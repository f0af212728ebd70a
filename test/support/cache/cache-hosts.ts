import { CacheHost, type CacheHostDependencies } from "../../../src/node/engine/cache/cache-host.ts";
import type { CacheBackend } from "../../../src/node/engine/cache/cache-backend.ts";
import type { CacheStore } from "../../../src/node/engine/cache/cache-store.ts";
import { EngineCache } from "../../../src/node/engine/cache/engine-cache.ts";
import { OriginCache } from "../../../src/node/engine/cache/origin-cache.ts";
import { type PeerMessage, readPeerMessages, writePeerMessage } from "../../../src/node/engine/peer-messages.ts";
import { ByteWriter } from "../../../src/core/kernel/bytes.ts";
import { FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { decodeRosterEntry, emptyRoster, rosterAfter } from "../../../src/core/control/roster.ts";
import { cacheBacking } from "../../../src/node/server/features/cache/backing.ts";

const TICK_MS = 10;

/**
 * Cache hosts without engines, disks or sockets. Node 1 leads, and its proposals commit at once. The test advances
 * time.
 */
export class CacheHosts {
  nowMs = 1_000;
  /** How far the wall clock is ahead of the monotonic clock, which stops while the machine sleeps. */
  sleptMs = 0;
  readonly hosts: CacheHost[] = [];
  readonly caches: CacheBackend[] = [];
  /** Nodes that are partitioned from all others. */
  readonly silent = new Set<number>();
  /** Replies to clients, which {@link settle} delivers. */
  readonly deliveries: (() => void)[] = [];
  readonly machine = { featureLevel: FEATURE_LEVEL };
  /** Replaces a node's host with a new process. */
  readonly restart: (node: number) => void;
  private roster = emptyRoster;
  private readonly network: { readonly from: number; readonly to: number; readonly message: PeerMessage }[] = [];

  constructor(
    count: number,
    { origin, ...others }: Partial<CacheHostDependencies> & { readonly origin?: CacheStore } = {},
  ) {
    const options = { ...others, ...(origin !== undefined && { backing: cacheBacking(origin) }) };
    const voters = Array.from({ length: count }, (_, i) => i + 1);
    const log = { lastIndex: 0, appliedIndex: 0 };
    const raft = (self: number) => ({
      role: self === 1 ? ("leader" as const) : ("follower" as const),
      term: 1,
      established: true,
      leader: 1,
      log,
      configuration: { voters, learners: [] },
      propose: (_kind: string, payload: Uint8Array) => {
        this.roster = rosterAfter(this.roster, decodeRosterEntry(payload));
        for (const host of this.hosts) host.rosterChanged(this.roster);
        return "accepted" as const;
      },
    });
    let lastIdentity = 0;
    const bounds = { maxEntries: 100, maxBytes: 1_000_000 };
    const start = (self: number): CacheHost => {
      const common = { bounds, roster: () => this.roster, random: { identity: () => ++lastIdentity }, ...options };
      const clock = { monotonicMs: () => this.nowMs, wallMs: () => this.nowMs + this.sleptMs };
      const group = {
        raft: raft(self),
        machine: this.machine,
        readBarrier: (_nowMs: number, done: (index: number | undefined) => void) => done(0),
      };
      const services = {
        self,
        wakeComponents: () => {},
        isConnected: () => true,
        peers: () => voters.filter((other) => other !== self),
        send: (to: number, message: PeerMessage) =>
          void this.network.push({ from: self, to, message: carried(message) }),
      };
      return new CacheHost({ ...common, clock, group }, services);
    };
    const room = options.bounds ?? bounds;
    const nowMs = () => this.nowMs;
    this.restart = (node) => {
      const host = (this.hosts[node - 1] = start(node));
      host.rosterChanged(this.roster);
      this.caches[node - 1] =
        origin === undefined ? new EngineCache(host, room) : new OriginCache(host, { ...room, origin, nowMs });
    };
    for (const node of voters) this.restart(node);
    this.pass(500);
  }

  get members(): number[] {
    return this.roster.members.map(({ node }) => node);
  }

  pass(ms: number): void {
    for (let passed = 0; passed < ms; passed += TICK_MS) {
      this.nowMs += TICK_MS;
      for (const [i, host] of this.hosts.entries()) if (!this.paused.has(i + 1)) host.tick();
      this.settle();
    }
  }

  /** Paused nodes take no turns and receive their messages when they resume. */
  readonly paused = new Set<number>();

  /** Runs turns and delivers messages until the cluster is idle. */
  settle(): void {
    for (let isBusy = true; isBusy;) {
      for (const [i, host] of this.hosts.entries()) if (!this.paused.has(i + 1)) host.turn();
      const messages = this.network.splice(0);
      isBusy = this.deliveries.length > 0;
      for (const deliver of this.deliveries.splice(0)) deliver();
      for (const each of messages) {
        if (this.silent.has(each.from) || this.silent.has(each.to)) continue;
        if (this.paused.has(each.to)) this.network.push(each);
        else {
          isBusy = true;
          if (isOfCache(each.message)) this.hosts[each.to - 1]?.receive(each.from, each.message);
        }
      }
    }
  }

  /** Advances time until the promise settles. */
  async answer<Value>(asked: Value | Promise<Value>): Promise<Value> {
    let isOver = false;
    const end = (): void => void (isOver = true);
    Promise.resolve(asked).then(end, end);
    for (let tries = 0; tries < 2_000 && !isOver; tries++) {
      this.settle();
      await Promise.resolve();
      await Promise.resolve();
      if (!isOver && tries > 5) this.pass(TICK_MS);
    }
    return asked;
  }
}

/** Encodes and decodes the message, so that nodes share no objects. */
function carried(message: PeerMessage): PeerMessage {
  const writer = new ByteWriter();
  writePeerMessage(writer, message);
  return readPeerMessages(writer.copy())![0]!;
}

function isOfCache(message: PeerMessage): message is Parameters<CacheHost["receive"]>[1] {
  return message.type === "cache" || message.type === "leaseRequest" || message.type === "leaseGrant";
}
