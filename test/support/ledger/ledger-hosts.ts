import { LedgerHost, type LedgerHostDependencies } from "../../../src/node/engine/ledger/ledger-host.ts";
import { type LedgerSettings, ledgerTiming } from "../../../src/node/engine/ledger/ledger-settings.ts";
import type { JoinedFlush } from "../../../src/node/engine/loop-component.ts";
import type { PeerMessage } from "../../../src/node/engine/peer-messages.ts";
import {
  Ed25519Checks,
  type Ed25519KeyPair,
  ed25519Signer,
  newEd25519KeyPair,
} from "../../../src/node/io/crypto/ed25519.ts";
import { SqliteLedger } from "../../../src/node/io/sqlite/ledger.ts";
import { FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { appendProgram } from "../../../src/core/ledger/appending.ts";
import type { Bounds, Timing } from "../../../src/core/pbft/options.ts";
import type { NodeFacts } from "../../../src/core/raft/types.ts";
import { clusterIdOf } from "../../../src/node/server/features/ledger/genesis.ts";
import { sha256 } from "../../../src/node/server/features/ledger/sha256.ts";
import { adversaries } from "../../../src/sim/ledger/adversary/library.ts";
import { MemoryVolume } from "../../../src/sim/fakes/memory-volume.ts";
import { LedgerService } from "../../../src/node/server/features/ledger/ledger-service.ts";
import { openLog } from "../../../src/core/wal/open-log.ts";
import type { WriteAheadLog } from "../../../src/core/wal/records.ts";

interface HostedLedger {
  readonly volume: MemoryVolume;
  readonly store: SqliteLedger;
  host: LedgerHost;
  log: WriteAheadLog;
  isUp: boolean;
}

export interface LedgerHostsOptions {
  readonly bounds?: Partial<Bounds>;
  readonly timing?: Partial<Timing>;
  /** Runs turns automatically, as a real node does. */
  readonly runs?: boolean;
}

/** Verifies synchronously, because other threads cannot answer while a test advances time manually. */
class SynchronousChecks extends Ed25519Checks {
  override check(...[claims, done]: Parameters<Ed25519Checks["check"]>): void {
    done(this.hold(claims));
  }
}

/** Several ledger hosts in one process, with the real log format, keys and store on a fake network. */
export class LedgerHosts {
  readonly nodes: HostedLedger[] = [];
  readonly genesis;
  /** The same, as genesis.json holds it. */
  readonly genesisFile;
  /** Pairs of nodes ("0 1") that are disconnected in both directions. */
  readonly cut = new Set<string>();
  nowMs = 1_000;
  /** What the control group would tell a node without records. */
  maySign = (_place: number): boolean | undefined => true;
  /** Changes to the genesis with which a node restarts. */
  genesisChanges = (_place: number): Partial<LedgerSettings["genesis"]> => ({});
  /** The feature level of the cluster. */
  level = FEATURE_LEVEL;
  /** The feature level that every node hears from its peers. */
  /** What each node has last announced, by replica id. */
  private readonly validators = new Map<number, boolean>();
  /** Keys that every node can sign with, besides its first one. */
  readonly newKeys: Ed25519KeyPair[] = [];
  readonly operator = newEd25519KeyPair();
  private readonly keys;
  private readonly checks: Ed25519Checks;
  private readonly facts = new Map<number, NodeFacts>();
  private identity = 0;
  private awaited = false;

  constructor(
    readonly count: number,
    private readonly options: LedgerHostsOptions = {},
  ) {
    this.keys = Array.from({ length: count }, newEd25519KeyPair);
    const nodes = this.keys.map((_, place) => `node${place + 1}`);
    const publicKeys = this.keys.map(({ publicKey }) => publicKey);
    const validators = nodes.map((node, place) => ({ node, public_key: publicKeys[place]!.toHex(), address: node }));
    const content = { cluster: "test", validators, operator_key: this.operator.publicKey.toHex() };
    const clusterId = clusterIdOf(content);
    this.genesisFile = { format: 1, cluster_id: clusterId, ...content };
    this.genesis = {
      cluster: "test",
      clusterId,
      validatorSet: 1,
      nodes,
      keys: publicKeys,
      addresses: nodes,
      operatorKey: this.operator.publicKey,
    };
    this.checks = options.runs === true ? new Ed25519Checks() : new SynchronousChecks();
    for (const [place, nodeId] of nodes.entries()) {
      const peerAddress = { host: "127.0.0.1", port: 1 };
      this.facts.set(place + 1, { nodeId, incarnation: 1, peerAddress, clientAddress: undefined });
    }
    for (let place = 0; place < count; place++) {
      const volume = new MemoryVolume();
      const store = new SqliteLedger(":memory:", clusterId, sha256);
      this.nodes.push({ volume, store, isUp: true, ...this.open(place, volume, store) });
    }
    // Two ticks let the nodes announce themselves and notice each other.
    for (const nowMs of options.runs === true ? [1, 100] : []) {
      for (const { host } of this.nodes) host.joinFlush({ records: [], written: [] }, nowMs);
    }
  }

  node(place: number): HostedLedger {
    return this.nodes[place]!;
  }

  /** Returns the ledger as request handlers see it. */
  service(place: number, { chaos = false } = {}): LedgerService {
    return new LedgerService(this.node(place).host, this.checks, chaos ? adversaries(1_000) : undefined, {
      isClosed: false,
      reason: "It lost its records.",
    });
  }

  private open(place: number, volume: MemoryVolume, store: SqliteLedger): Pick<HostedLedger, "host" | "log"> {
    let opened: WriteAheadLog | undefined;
    openLog(volume, { identity: () => (this.identity += 256), segmentBytes: 256 * 1024 }, (error, log) => {
      if (log === undefined) throw error;
      opened = log;
    });
    const log = opened as WriteAheadLog;
    const engine = {
      log,
      disk: { take: () => true, state: "ok" },
      features: { policy: { controlLevel: () => this.level } },
      isConnected: (peer: number) => this.isConnected(place, peer - 1),
      wakeComponents: () => this.wake(),
      send: (peer: number, message: PeerMessage) => {
        if (message.type === "validator") this.validators.set(place + 1, message.signs);
        if (message.type !== "ledger") return;
        const payload = message.payload.slice();
        if (this.isConnected(place, peer - 1)) this.arriving.push({ to: peer - 1, from: place + 1, payload });
      },
    } as unknown as LedgerHostDependencies["engine"];
    const clock = { monotonicMs: () => this.time, wallMs: () => this.time };
    const { bounds, timing } = this.options;
    const settings = {
      genesis: { ...this.genesis, ...this.genesisChanges(place) },
      node: `node${place + 1}`,
      sha256,
      program: appendProgram,
      signerOf: (key: Uint8Array) => {
        const pair = [this.keys[place]!, ...this.newKeys].find(({ publicKey }) => publicKey.toHex() === key.toHex());
        return pair && ed25519Signer(pair);
      },
      bounds: { ...limits, ...bounds },
      timing: { ...ledgerTiming, ...timing },
    };
    return {
      log,
      host: new LedgerHost(settings, {
        engine,
        validators: this.validators,
        store,
        checks: this.checks,
        clock,
        nodes: () => this.facts,
        maySign: () => this.maySign(place),
        mayUseNewKey: () => true,
      }),
    };
  }

  private arriving: { readonly to: number; readonly from: number; readonly payload: Uint8Array }[] = [];

  private get time(): number {
    return this.options.runs === true ? Date.now() : this.nowMs;
  }

  private isConnected(one: number, other: number): boolean {
    const cut = this.cut.has(`${one} ${other}`) || this.cut.has(`${other} ${one}`);
    return !cut && this.nodes[other]?.isUp !== false;
  }

  /** Stops the node. Its durable state survives, unless `restart` discards the log with `forgets`, or all with `isWiped`. */
  kill(place: number): void {
    this.node(place).isUp = false;
  }

  restart(place: number, { forgets = false, isWiped = false } = {}): void {
    const node = this.node(place);
    if (isWiped)
      Object.assign(node, {
        volume: new MemoryVolume(),
        store: new SqliteLedger(":memory:", this.genesis.clusterId, sha256),
      });
    if (!forgets) node.volume.crashPower(() => 0);
    const volume = forgets ? new MemoryVolume() : node.volume;
    Object.assign(node, this.open(place, volume, node.store), { volume, isUp: true });
  }

  private wake(): void {
    if (this.options.runs !== true || this.awaited) return;
    this.awaited = true;
    setImmediate(() => {
      this.awaited = false;
      this.round();
    });
  }

  /** Runs one turn on each node. @returns whether a message arrived or a record was written */
  round(): boolean {
    const arriving = this.arriving;
    this.arriving = [];
    for (const { to, from, payload } of arriving) if (this.node(to).isUp) this.node(to).host.receive(from, { payload });
    let isBusy = arriving.length > 0;
    for (const { host, log, isUp } of this.nodes) {
      if (!isUp) continue;
      const flush: JoinedFlush = { records: [], written: [] };
      host.joinFlush(flush, this.time);
      if (flush.records.length === 0) continue;
      isBusy = true;
      log.flush(flush.records, () => flush.written.forEach((written) => written()));
    }
    if (this.arriving.length > 0) this.wake();
    return isBusy;
  }

  /** Advances time until `holds` returns true. */
  until(what: string, holds: () => boolean, withinMs = 20_000): void {
    for (const untilMs = this.nowMs + withinMs; !holds();) {
      if (this.nowMs > untilMs) throw new Error(`not within ${withinMs} ms: ${what}`);
      while (this.round());
      this.nowMs += 10;
    }
  }
}
