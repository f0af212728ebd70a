import type { PeerNetwork } from "../../node/engine/ports.ts";
import { BUSY_TICK_MS, IDLE_TICK_MS } from "../../node/engine/tick-schedule.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { RequestResult } from "../../core/ledger/ledger.ts";
import { replay, Succession, type SuccessionDependencies } from "../../core/ledger/succession.ts";
import type { Term } from "../../core/ledger/term.ts";
import { firstSet, type ValidatorSet } from "../../core/ledger/validator-sets.ts";
import type { Adversary } from "../../core/pbft/adversary.ts";
import { frameOf } from "../../core/pbft/frames.ts";
import { newestSet } from "../../core/pbft/journal.ts";
import type { Effects } from "../../core/pbft/outbox.ts";
import type { LedgerRecord } from "../../core/pbft/records.ts";
import type { Message, ReplicaId, PbftRequest } from "../../core/pbft/types.ts";
import { Validators } from "../../core/pbft/validators.ts";
import { factsOf } from "../nodes/node-origin.ts";
import type { SimEvent } from "../scheduler.ts";
import { SimClock } from "../fakes/sim-clock.ts";
import { LedgerDisk, type LedgerLog } from "./ledger-disk.ts";
import { type LedgerWorld, nodeIndex, nodeName } from "./ledger-world.ts";
import { simProgram } from "./sim-program.ts";
import { simSha256 } from "./sim-keys.ts";

/** A simulated client's callback for one request. */
export interface Ticket {
  readonly answer: (end: RequestResult, batch: number) => void;
}

interface Process {
  readonly port: PeerNetwork;
  readonly succession: Succession<Ticket>;
  readonly log: LedgerLog;
  isFlushing: boolean;
  /** The number of requests that this process has accepted and not answered. */
  unanswered: number;
}

/** A machine that runs one ledger replica. Its disk and clock survive process crashes. */
export class LedgerNode {
  readonly clock: SimClock;
  readonly crashes = { process: 0, power: 0 };
  paused = false;
  process: Process | undefined;
  disk: LedgerDisk;
  /** The public keys whose secrets this machine has. */
  readonly keys = new Set<string>();
  /** The number of the validator set that was newest when this machine lost its disk, or 0 if it never did. */
  private wipedIn = 0;
  /** Set while a Byzantine machine is a validator. */
  private adversary: Adversary | undefined;
  private corruptedIn = 0;
  private life = 0;
  private turnRequested = false;
  private readonly backlog: SimEvent[] = [];

  /** @param makeAdversary undefined for an honest replica */
  constructor(
    private readonly world: LedgerWorld,
    readonly index: number,
    private readonly random: Prng,
    private readonly makeAdversary: LedgerWorld["profile"]["adversaries"][number] | undefined,
  ) {
    const { base } = world.profile;
    this.clock = new SimClock(world.scheduler, 1 + base.clockSkew * (2 * random.next() - 1), 1_000);
    this.disk = this.newDisk();
    this.keys.add(world.keys.validatorKey(index, 0).toHex());
    this.corrupt(firstSet(world.genesis));
  }

  private newDisk(): LedgerDisk {
    const { base } = this.world.profile;
    const { min, max } = base.diskMs;
    return new LedgerDisk({
      segmentBytes: base.segmentBytes,
      delayed: base.diskDelayed,
      identity: () => this.world.identity(),
      onPending: (pump) => this.later(min + (max - min) * this.random.next(), pump),
    });
  }

  /** The network id. It starts at 1, since 0 means no node. */
  get id(): number {
    return this.index + 1;
  }

  get name(): string {
    return nodeName(this.index);
  }

  get isHonest(): boolean {
    return this.makeAdversary === undefined;
  }

  /** Replaces the disk with an empty one. The machine keeps its keys. */
  wipe(newestSet: number): void {
    this.crash("power");
    this.world.trace.add(this.id, "loses its disk");
    this.disk = this.newDisk();
    this.wipedIn = newestSet;
    this.start();
  }

  start(): void {
    if (this.process !== undefined || this.isStarting) return;
    this.isStarting = true;
    const life = ++this.life;
    this.world.trace.add(this.id, "starts");
    this.disk.open(
      (records, log) => {
        if (life === this.life) this.opened(records, log);
      },
      (error) => {
        throw error;
      },
    );
  }

  private isStarting = false;

  private opened(records: readonly LedgerRecord[], log: LedgerLog): void {
    const { world, life } = this;
    const { profile, genesis, checks, keys, network } = world;
    this.isStarting = false;
    const settings = {
      genesis,
      node: this.name,
      signerOf: (key: Uint8Array) => (this.keys.has(key.toHex()) ? keys.signerOf(key) : undefined),
      sha256: simSha256,
      program: simProgram(),
      bounds: profile.bounds,
      timing: profile.timing,
      clientBounds: profile.clientBounds,
    };
    const lostIn = this.wipedIn > 0 && records.length === 0 ? firstSet(genesis) : undefined;
    const succession = new Succession<Ticket>(settings, this.dependencies(), records, lostIn);
    if (this.isHonest) checks.wrote(this.index, succession.term, newestSet(records).records);
    const port = network.port(this.id);
    this.process = { port, succession, log, isFlushing: false, unanswered: 0 };
    this.corrupt(succession.term.set);
    const peers = Array.from({ length: profile.machines }, (_, i) => i + 1);
    const members = new Map(peers.map((peer) => [peer, factsOf(`node${peer}`, 0)]));
    const configuration = { voters: peers, learners: [] };
    port.follow({ configuration, replicas: members, onlyVoter: undefined, settledBelow: 0 });
    network.attach(this.id, {
      events: {
        onFrame: (peer, frame) => this.receive(nodeName(peer - 1), frame),
        onConnected: () => {},
        onDisconnected: () => {},
      },
      facts: factsOf(`node${this.id}`, 0),
      removed: () => {},
      met: () => {},
      isAlive: () => life === this.life,
    });
    this.tick();
  }

  private dependencies(): SuccessionDependencies {
    const { world, clock, index } = this;
    const { settled } = this.disk;
    const history = {
      read: (batch: number) => settled[batch - 1],
      final: (batch: number) => settled[batch - 1]?.final,
    };
    return {
      history,
      replay: (ledger, last) => replay(ledger, Math.min(last, settled.length), history),
      clock,
      mayEnd: () => world.profile.hasChanges,
      mayUseNewKey: ({ number }) => number > this.wipedIn,
      onExecuted: (execution) => {
        if (this.isHonest) world.checks.executed(index, execution);
      },
      onMessage: (from, message) => this.hear(from, message),
      onTerm: () => this.corrupt(this.process?.succession.term.set),
      // A Byzantine machine does not help other machines to catch up.
      send: (node, frame) => void (this.isHonest && this.process?.port.send(nodeIndex(node) + 1, frame)),
    };
  }

  /** Creates a Byzantine machine's malicious behaviour for a validator set. The behaviour outlives a crash. */
  private corrupt(set: ValidatorSet | undefined): void {
    const { makeAdversary, world, random } = this;
    if (set === undefined || makeAdversary === undefined || set.number === this.corruptedIn) return;
    this.corruptedIn = set.number;
    const self = set.nodes.indexOf(this.name);
    const key = set.keys[self];
    const realm = { clusterId: world.genesis.clusterId, validatorSet: set.number };
    const tools = { self, validators: new Validators(set.nodes.length), realm, sha256: simSha256, random };
    this.adversary = key && makeAdversary.make({ ...tools, sign: world.keys.signerOf(key) });
  }

  crash(kind: "process" | "power"): void {
    if (this.process === undefined && !this.isStarting) return;
    this.world.trace.add(this.id, `crashes (${kind})`);
    this.crashes[kind]++;
    this.life++;
    this.isStarting = false;
    this.process = undefined;
    this.paused = false;
    this.turnRequested = false;
    this.backlog.length = 0;
    this.world.network.detach(this.id);
    if (kind === "power") this.disk.volume.crashPower(() => this.random.next());
    else this.disk.volume.crashProcess(() => this.random.next());
  }

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
    for (const waiting of this.backlog.splice(0)) this.world.scheduler.again(waiting);
  }

  postpone(event: SimEvent): void {
    this.backlog.push(event);
  }

  submit(request: PbftRequest, ticket: Ticket): boolean {
    const { process } = this;
    if (process === undefined) return false;
    process.unanswered++;
    process.succession.pending.add(request, {
      answer: (end, batch) => {
        process.unanswered--;
        ticket.answer(end, batch);
      },
    });
    this.requestTurn();
    return true;
  }

  private receive(node: string, frame: Uint8Array): boolean {
    if (this.process === undefined) return true;
    this.process.succession.receive(node, frame);
    this.requestTurn();
    return true;
  }

  private hear(from: ReplicaId, message: Message): void {
    const term = this.process?.succession.term;
    if (term === undefined || term.replica.skipsVerification(from, message)) return;
    const { replica } = term;
    if (!term.claimsOf(message).every((claim) => this.world.keys.holds(claim))) replica.suspect(from, "badSignature");
    else if (this.adversary?.hear?.(from, message) !== false) replica.step(from, message);
    for (const returned of replica.takeReturned()) this.hear(returned.from, returned.message);
  }

  private tick(): void {
    const { process, clock, adversary } = this;
    if (process === undefined) return;
    const { succession } = process;
    succession.tick(clock.monotonicMs(), clock.wallMs());
    for (const { to, message } of adversary?.act?.(clock.monotonicMs()) ?? []) {
      this.transmit(process, nodeIndex(succession.term.set.nodes[to] ?? ""), [message]);
    }
    this.requestTurn();
    const isBusy = succession.isWaiting;
    this.later((isBusy ? BUSY_TICK_MS : IDLE_TICK_MS) * (0.8 + 0.4 * this.random.next()), () => this.tick());
  }

  private requestTurn(): void {
    if (this.turnRequested) return;
    this.turnRequested = true;
    this.later(this.random.next() * 0.1, () => {
      this.turnRequested = false;
      this.turn();
    });
  }

  private turn(): void {
    const { process } = this;
    if (process === undefined || process.isFlushing) return;
    const { succession, log } = process;
    const effects = succession.takeEffects(Number.POSITIVE_INFINITY);
    const { term, pending } = succession;
    const { replica } = term;
    if (replica.isSilent)
      for (const { answer } of pending.withdraw()) answer({ type: "refused", reason: "not_signing" }, 0);
    if (this.isHonest) this.world.checks.took(this.index, term, effects, this.mayBeSilenced(term));
    this.disk.settle(effects.settled);
    if (effects.records.length === 0) {
      this.finish(process, effects);
      return;
    }
    process.isFlushing = true;
    const early = this.world.hooks.sendsBeforeFlush === true;
    if (early) this.send(process, effects);
    log.flush(
      effects.records,
      () => {
        if (this.process !== process) return;
        process.isFlushing = false;
        if (this.isHonest) this.world.checks.wrote(this.index, term, effects.records);
        this.finish(process, early ? { ...effects, messages: [] } : effects);
        if (early) replica.persisted(effects);
        this.requestTurn();
      },
      () => this.crash("process"),
    );
  }

  /** A machine that lost its disk must not sign with the keys that it had until then. */
  private mayBeSilenced({ set, isMember }: Term): boolean {
    return this.wipedIn > 0 && (set.number <= this.wipedIn || !isMember);
  }

  /** Runs once the effects are durable: sends their messages, informs the replica and answers clients. */
  private finish(process: Process, effects: Effects): void {
    const { term, pending } = process.succession;
    if (effects.messages.length === 0 && effects.certified.length === 0 && effects.records.length === 0) return;
    this.send(process, effects);
    term.replica.persisted(effects);
    for (const { batch } of effects.certified) {
      for (const { ticket, end, batch: of } of pending.certify(batch)) {
        // A Byzantine node may have reused the number of its bundle of requests for a shorter bundle. The client of a
        // request that was left out gets no answer.
        if (this.isHonest || end !== undefined) ticket.answer(end, of);
      }
    }
    this.requestTurn();
  }

  private send(process: Process, { messages }: Effects): void {
    const { term } = process.succession;
    for (let to = 0; to < this.world.profile.machines; to++) {
      if (to !== this.index) this.transmit(process, to, term.messagesTo(nodeName(to), messages, this.adversary));
    }
    if (this.isHonest) for (const { message } of messages) this.world.checks.said(this.index, term, message);
  }

  private transmit({ port, succession }: Process, to: number, messages: readonly Message[]): void {
    const { loses } = this.world.hooks;
    const carried = loses === undefined ? messages : messages.filter((message) => !loses(to, message));
    if (carried.length > 0) port.send(to + 1, frameOf(carried, succession.term.set.number));
  }

  private later(delayMs: number, work: () => void): void {
    const { life } = this;
    this.world.scheduler.after(delayMs, this.id, () => {
      if (life === this.life) work();
    });
  }
}
