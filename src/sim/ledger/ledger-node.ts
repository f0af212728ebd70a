import { PendingRequests } from "../../ledger/pending-requests.ts";
import { Ledger, type RequestResult } from "../../ledger/ledger.ts";
import type { Prng } from "../../kernel/prng.ts";
import { RequiredSignatures } from "../../pbft/required-signatures.ts";
import type { PeerNetwork } from "../../engine/ports.ts";
import { frameOf, messagesIn } from "../../pbft/frames.ts";
import { settledBefore } from "../../pbft/journal.ts";
import type { Effects } from "../../pbft/outbox.ts";
import type { LedgerRecord } from "../../pbft/records.ts";
import { Replica } from "../../pbft/replica.ts";
import type { Message, ReplicaId, PbftRequest } from "../../pbft/types.ts";
import { Validators } from "../../pbft/validators.ts";
import type { Adversary } from "../../pbft/adversary.ts";
import { factsOf } from "../nodes/node-origin.ts";
import type { SimEvent } from "../scheduler.ts";
import { SimClock } from "../fakes/sim-clock.ts";
import { LedgerDisk, type LedgerLog } from "./ledger-disk.ts";

import type { LedgerWorld } from "./ledger-world.ts";
import { simProgram } from "./sim-program.ts";
import { simSha256 } from "./sim-keys.ts";

/** A simulated client's callback for one request. */
export interface Ticket {
  readonly answer: (end: RequestResult, batch: number) => void;
}

interface Process {
  readonly port: PeerNetwork;
  readonly replica: Replica;
  readonly ledger: Ledger;
  readonly pending: PendingRequests<Ticket>;
  readonly log: LedgerLog;
  isFlushing: boolean;
}

/** A machine that runs one ledger replica. Its disk and clock survive process crashes. */
export class LedgerNode {
  readonly clock: SimClock;
  readonly crashes = { process: 0, power: 0 };
  paused = false;
  process: Process | undefined;
  /** Set if the replica is Byzantine. */
  readonly adversary: Adversary | undefined;
  private readonly disk: LedgerDisk;
  private readonly requiredSignatures: RequiredSignatures;
  private life = 0;
  private turnRequested = false;
  private readonly backlog: SimEvent[] = [];

  /** @param makeAdversary undefined for an honest replica */
  constructor(
    private readonly world: LedgerWorld,
    readonly replica: ReplicaId,
    private readonly random: Prng,
    makeAdversary: LedgerWorld["profile"]["adversaries"][number] | undefined,
  ) {
    const { base, replicas } = world.profile;
    this.clock = new SimClock(world.scheduler, 1 + base.clockSkew * (2 * random.next() - 1), 1_000);
    const { min, max } = base.diskMs;
    this.disk = new LedgerDisk({
      segmentBytes: base.segmentBytes,
      delayed: base.diskDelayed,
      identity: () => world.identity(),
      onPending: (pump) => this.later(min + (max - min) * random.next(), pump),
    });
    const validators = new Validators(replicas);
    this.requiredSignatures = new RequiredSignatures(world.realm, validators, simSha256);
    const tools = { self: replica, validators, realm: world.realm, sha256: simSha256, random };
    this.adversary = makeAdversary?.make({ ...tools, sign: world.keys.signerOf(replica) });
  }

  /** The network id. It starts at 1, since 0 means no node. */
  get id(): number {
    return this.replica + 1;
  }

  get isHonest(): boolean {
    return this.adversary === undefined;
  }

  start(): void {
    if (this.process !== undefined || this.isStarting) return;
    this.isStarting = true;
    const life = ++this.life;
    this.note("starts");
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
    const { world, replica: self, clock, life } = this;
    const { profile, realm, checks, keys, network } = world;
    this.isStarting = false;
    if (this.isHonest) checks.wrote(self, records);
    const pending = new PendingRequests<Ticket>(self);
    const ledger = new Ledger({
      sha256: simSha256,
      nodes: profile.replicas,
      program: simProgram(),
      bounds: profile.clientBounds,
      onExecuted: (execution) => {
        if (this.isHonest) checks.executed(self, execution);
        pending.execute(execution);
      },
    });
    const settled = this.disk.settled.slice(0, settledBefore(records));
    for (const { body } of settled) ledger.execute(body);
    const options = {
      self,
      replicas: profile.replicas,
      realm,
      sha256: simSha256,
      sign: keys.signerOf(self),
      application: ledger,
      bounds: profile.bounds,
      timing: profile.timing,
      observes: false,
      history: { read: (batch: number) => this.disk.settled[batch - 1] },
    };
    const replica = new Replica(options, records, clock.monotonicMs(), clock.wallMs());
    const port = network.port(this.id);
    this.process = { port, replica, ledger, pending, log, isFlushing: false };
    const peers = Array.from({ length: profile.replicas }, (_, i) => i + 1);
    const members = new Map(peers.map((peer) => [peer, factsOf(`node${peer}`, 0)]));
    const configuration = { voters: peers, learners: [] };
    port.follow({ configuration, replicas: members, onlyVoter: undefined, settledBelow: 0 });
    network.attach(this.id, {
      events: {
        onFrame: (peer, frame) => this.receive(peer - 1, frame),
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

  crash(kind: "process" | "power"): void {
    if (this.process === undefined && !this.isStarting) return;
    this.note(`crashes (${kind})`);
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
    if (this.process === undefined) return false;
    this.process.pending.add(request, ticket);
    this.requestTurn();
    return true;
  }

  private receive(from: ReplicaId, frame: Uint8Array): boolean {
    const { process } = this;
    if (process === undefined) return true;
    for (const message of messagesIn(frame, simSha256)) {
      if (message === undefined) process.replica.suspect(from, "badMessage");
      else this.hear(process.replica, from, message);
    }
    this.requestTurn();
    return true;
  }

  private hear(replica: Replica, from: ReplicaId, message: Message): void {
    if (replica.skipsVerification(from, message)) return;
    if (!this.requiredSignatures.of(message).every((claim) => this.world.keys.holds(claim)))
      replica.suspect(from, "badSignature");
    else if (this.adversary?.hear?.(from, message) !== false) replica.step(from, message);
    for (const returned of replica.takeReturned()) this.hear(replica, returned.from, returned.message);
  }

  private tick(): void {
    const { process, clock, world, adversary } = this;
    if (process === undefined) return;
    process.replica.tick(clock.monotonicMs(), clock.wallMs());
    for (const { to, message } of adversary?.act?.(clock.monotonicMs()) ?? []) this.transmit(to, [message]);
    this.requestTurn();
    this.later(world.profile.base.tickMs * (0.8 + 0.4 * this.random.next()), () => this.tick());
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
    const { replica, pending, log } = process;
    pending.submit((requests) => replica.submit(requests));
    const effects = replica.takeEffects();
    if (this.isHonest) this.world.checks.took(this.replica, replica, effects);
    this.disk.settle(effects.settled);
    if (effects.records.length === 0) {
      this.finish(process, effects);
      return;
    }
    process.isFlushing = true;
    const early = this.world.hooks.sendsBeforeFlush === true;
    if (early) this.send(effects);
    log.flush(
      effects.records,
      () => {
        if (this.process !== process) return;
        process.isFlushing = false;
        if (this.isHonest) this.world.checks.wrote(this.replica, effects.records);
        this.finish(process, early ? { ...effects, messages: [] } : effects);
        if (early) replica.persisted(effects);
        this.requestTurn();
      },
      () => this.crash("process"),
    );
  }

  /** Runs once the effects are durable: sends their messages, informs the replica and answers clients. */
  private finish({ replica, pending }: Process, effects: Effects): void {
    if (effects.messages.length === 0 && effects.certified.length === 0 && effects.records.length === 0) return;
    this.send(effects);
    replica.persisted(effects);
    for (const { batch } of effects.certified) {
      for (const { ticket, end, batch: of } of pending.certify(batch)) ticket.answer(end, of);
    }
    this.requestTurn();
  }

  private send({ messages }: Effects): void {
    const { replicas } = this.world.profile;
    for (let to = 0; to < replicas; to++) {
      if (to === this.replica) continue;
      const own = messages.filter((outgoing) => outgoing.to === "all" || outgoing.to === to);
      const { adversary } = this;
      const sent = own.flatMap(({ message }) => adversary?.send(to, message) ?? [message]);
      this.transmit(to, sent);
    }
    if (this.isHonest) for (const { message } of messages) this.world.checks.said(this.replica, message);
  }

  private transmit(to: ReplicaId, messages: readonly Message[]): void {
    const { loses } = this.world.hooks;
    const carried = loses === undefined ? messages : messages.filter((message) => !loses(to, message));
    if (carried.length > 0) this.process?.port.send(to + 1, frameOf(carried));
  }

  private later(delayMs: number, work: () => void): void {
    const { life } = this;
    this.world.scheduler.after(delayMs, this.id, () => {
      if (life === this.life) work();
    });
  }

  private note(what: string): void {
    this.world.trace.add(this.world.scheduler.nowMs, this.id, what);
  }
}
