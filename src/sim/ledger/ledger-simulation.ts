import { Hash } from "../../core/kernel/hash.ts";
import { Prng } from "../../core/kernel/prng.ts";
import { messagesIn } from "../../core/pbft/frames.ts";
import { hashBytes } from "../hash-bytes.ts";
import { SimNetwork } from "../fakes/network.ts";
import { Scheduler } from "../scheduler.ts";
import { Trace } from "../report/trace.ts";
import { check, Violation } from "../checks/violation.ts";
import { LedgerChecks } from "./ledger-checks.ts";
import { LedgerClient } from "./ledger-client.ts";

import { LedgerNemesis } from "./ledger-nemesis.ts";
import { LedgerNode } from "./ledger-node.ts";
import { drawLedgerProfile, type LedgerProfile, type LedgerOverrides } from "./ledger-profile.ts";
import { LedgerOperator } from "./ledger-operator.ts";
import { checkChain } from "./chain-checks.ts";
import { type LedgerHooks, type LedgerWorld, nodeName } from "./ledger-world.ts";
import { SimKeys, simSha256 } from "./sim-keys.ts";

/** The budget for each recovery step, in virtual ms and in events. */
const WITHIN_MS = 100_000;
const WITHIN_EVENTS = 100_000;
const IDENTITY_GAP = 256;

/**
 * One deterministic run of a ledger with up to f Byzantine replicas. After a phase of random faults, the nemesis heals
 * everything and the ledger must answer all requests while the adversaries stay active.
 */
export class LedgerSimulation implements LedgerWorld {
  readonly profile: LedgerProfile;
  readonly scheduler = new Scheduler();
  readonly network: SimNetwork;
  readonly keys: SimKeys;
  readonly genesis: LedgerWorld["genesis"];
  readonly checks: LedgerChecks;
  readonly trace = new Trace(this.scheduler);
  readonly random: Prng;
  readonly nodes: readonly LedgerNode[];
  readonly clients: readonly LedgerClient[];
  readonly nemesis: LedgerNemesis;
  /** Undefined if the validators never change. */
  private readonly operator: LedgerOperator | undefined;
  events = 0;
  /** Virtual time from the last fault to full recovery. */
  recoveryMs = 0;
  private readonly hash = new Hash();
  private lastIdentity = 0;

  constructor(
    readonly seed: number,
    overrides: LedgerOverrides,
    readonly hooks: LedgerHooks = {},
  ) {
    const stream = (number: number): Prng => new Prng(seed * 8 + number);
    this.profile = drawLedgerProfile(stream(0), overrides);
    this.random = stream(1);
    this.network = new SimNetwork(this.scheduler, stream(2), this.profile.base, this.tap);
    this.keys = new SimKeys(stream(3));
    const { replicas, machines, adversaries, clients } = this.profile;
    this.genesis = {
      clusterId: simSha256(new Uint8Array(0)).toHex(),
      validatorSet: 1,
      nodes: Array.from({ length: replicas }, (_, i) => nodeName(i)),
      keys: Array.from({ length: replicas }, (_, i) => this.keys.validatorKey(i, 0)),
      operatorKey: this.keys.validatorKey(machines, 0),
    };
    this.checks = new LedgerChecks(this.profile, this.genesis, (operation) => simSha256(operation).toHex());
    this.nodes = Array.from({ length: machines }, (_, i) => {
      return new LedgerNode(this, i, new Prng(seed * 1_000 + i), adversaries[i]);
    });
    for (const node of this.nodes) node.start();
    this.nemesis = new LedgerNemesis(this, this.nodes, stream(4));
    const ofClients = stream(5);
    // In runs without machine or network faults, clients use only honest nodes. That isolates the harm that adversaries
    // do to the protocol.
    const asked = this.profile.isCalm ? this.honest : this.nodes;
    this.clients = Array.from({ length: clients }, (_, i) => {
      return new LedgerClient(this, asked, ofClients, `client-${i}`, ofClients.pick([1, 3, 20]));
    });
    this.operator = this.profile.hasChanges ? new LedgerOperator(this, this.nodes, stream(6)) : undefined;
  }

  get fingerprint(): string {
    return this.hash.finish().toString(16).padStart(14, "0");
  }

  identity(): number {
    this.lastIdentity += IDENTITY_GAP;
    return this.lastIdentity;
  }

  /** @throws {Violation} or a replica's own invariant error */
  run(events: number): void {
    while (this.events < events) this.step();
    const healedMs = this.scheduler.nowMs;
    for (const client of this.clients) client.stop();
    this.nemesis.heal();
    this.operator?.stop();
    this.until("the last change takes effect", () => this.operator?.isDone !== false);
    this.until("every request is answered", () => this.clients.every(({ open }) => open.size === 0));
    for (const client of this.clients) client.demand();
    this.until("new requests are answered", () => this.clients.every(({ open }) => open.size === 0));
    this.until("all honest replicas have executed every batch", () => {
      return this.honest.every(({ process }) => process?.succession.ledger.executed === this.checks.history.length);
    });
    if (this.operator !== undefined) this.checkChanges();
    this.recoveryMs = this.scheduler.nowMs - healedMs;
    const { isCalm, adversaries, hasChanges } = this.profile;
    const isStill = !isCalm || hasChanges || adversaries.length > 0 || this.checks.highestView === 0;
    check(isStill, "P8 no view ends without a fault", () => `view ${this.checks.highestView}`);
  }

  private checkChanges(): void {
    this.until("all honest replicas are in the last set and have answered what they took", () => {
      const { length } = this.checks.sets;
      return this.honest.every(
        ({ process }) => process?.succession.term.set.number === length && process.unanswered === 0,
      );
    });
    checkChain(this, this.random.pick(this.honest).disk.settled);
  }

  /** Runs for a fixed time, without the recovery phase. */
  runFor(virtualMs: number): void {
    for (const untilMs = this.scheduler.nowMs + virtualMs; this.scheduler.nowMs < untilMs;) this.step();
  }

  get honest(): LedgerNode[] {
    return this.nodes.filter(({ isHonest }) => isHonest);
  }

  private until(what: string, holds: () => boolean): void {
    const untilMs = this.scheduler.nowMs + WITHIN_MS;
    const untilEvents = this.events + WITHIN_EVENTS;
    while (!holds()) {
      if (this.scheduler.nowMs > untilMs || this.events > untilEvents)
        throw new Violation("liveness", `timed out waiting until ${what}`);
      this.step();
    }
  }

  private step(): void {
    const event = this.scheduler.next();
    if (event === undefined) throw new Violation("liveness", "no events are left");
    const node = this.nodes[event.node - 1];
    if (node?.paused === true) {
      node.postpone(event);
      return;
    }
    this.events++;
    this.hash.integer(event.node).integer(Math.floor(event.atMs * 1000));
    event.run();
  }

  private readonly tap = (from: number, to: number, frame: Uint8Array): Uint8Array => {
    const bytes = frame.slice();
    this.hash.integer(hashBytes(bytes));
    // Decode lazily, since few traces are ever printed.
    this.trace.add(from, `→ node${to}`, { toJSON: () => messagesIn(bytes, simSha256) });
    return bytes;
  };
}
