import { assert } from "../../kernel/assert.ts";
import { RESTORE_LEVEL } from "../../kernel/feature-level.ts";
import { limits } from "../../kernel/limits.ts";
import { Prng } from "../../kernel/prng.ts";
import { type BatchExecution, Ledger } from "../../ledger/ledger.ts";
import { type Answer, PendingRequests } from "../../ledger/pending-requests.ts";
import type { Adversary, MakeAdversary } from "../../pbft/adversary.ts";
import { frameOf, messagesIn } from "../../pbft/frames.ts";
import { settledBefore } from "../../pbft/journal.ts";
import { type Effects, NO_EFFECTS, type Outgoing } from "../../pbft/outbox.ts";
import type { LedgerRecord } from "../../pbft/records.ts";
import { Replica } from "../../pbft/replica.ts";
import { RequiredSignatures } from "../../pbft/required-signatures.ts";
import type { ExecutedCertificate, Message, PbftRequest, ReplicaId as Validator } from "../../pbft/types.ts";
import { Validators } from "../../pbft/validators.ts";
import type { GroupId, ReplicaId } from "../../raft/types.ts";
import { isNoRoom } from "../../wal/errors.ts";
import type { LogRecord } from "../../wal/records.ts";
import type { CacheServices } from "../cache/cache-host.ts";
import type { GroupServices } from "../consensus/group-services.ts";
import type { JoinedFlush, LoopComponent } from "../loop-component.ts";
import type { Clock } from "../ports.ts";
import { Archive } from "./archive.ts";
import type { LedgerSettings } from "./ledger-settings.ts";
import type { LedgerStore } from "./ledger-store.ts";
import { bytesOf, RecordLog } from "./record-log.ts";
import { type SignatureChecks, SignatureVerifier } from "./signature-verifier.ts";
import { type PeerPorts, ValidatorPeers } from "./validator-peers.ts";

/** The group id of the ledger's records in the write-ahead log. It is above every shard's id. */
export const LEDGER_GROUP: GroupId = 1_000;

const TICK_MS = 10;
/**
 * The bound on this node's bundles in flight. Each costs every peer a signature check, so requests that arrive
 * meanwhile are batched into the next.
 */
const MAX_PENDING_BUNDLES = 1;
/**
 * Records that do not fit for this long are written anyway unless the disk is full. The log sizes a segment for them.
 */
const ROOM_WAIT_MS = 100;
/** The state is saved after this many entries or batches, which is about a second of replay at startup. */
const STATE_EVERY_ENTRIES = 50_000;
const STATE_EVERY_BATCHES = 10_000;
const MIN_STATE_BATCHES = 4 * limits.maxBatchesAhead;
/** The retry interval for a store whose disk is full. */
const ROOM_RETRY_MS = 500;

export interface LedgerPorts extends PeerPorts {
  readonly engine: PeerPorts["engine"] & Pick<GroupServices, "log" | "disk"> & Pick<CacheServices, "wakeComponents">;
  readonly store: LedgerStore;
  readonly checks: SignatureChecks;
  readonly clock: Clock;
  /** Called with the error when the store runs out of space, and with undefined when it recovers. */
  readonly roomChanged?: (refusal: Error | undefined) => void;
  /** Whether a replica without records may sign. The host does nothing while this returns undefined (rule P5). */
  readonly maySign: () => boolean | undefined;
  /** Called before signed messages leave. */
  readonly signing?: () => void;
  /** Called once, when the replica is first found silent. */
  readonly silenced?: () => void;
}

/** Receives the result of a request. */
export type LedgerTicket = (answer: Omit<Answer<unknown>, "ticket">) => void;

/** Effects that are waiting to join a flush. */
interface Unwritten {
  readonly effects: Effects;
  readonly records: readonly LogRecord[];
  readonly sinceMs: number;
  /** Whether the effects' settled batches are in the store. */
  isSettled: boolean;
}

/**
 * Runs the pure PBFT replica in the engine's loop. Incoming messages pass the signature verifier first. Effects are
 * handled one set at a time, in the only safe order (rule D3): store the settled batches, flush the records to the log,
 * note in the store that this key has signed, and only then send messages and answer clients. On a full disk the ledger
 * waits at its current step while the rest of the node continues.
 */
export class LedgerHost implements LoopComponent {
  readonly archive: Archive;
  readonly replica: Replica;
  /** This node's key signed messages that are missing from the log, so it never signs again (rule P5). */
  readonly hasForgotten: boolean;
  readonly peers: ValidatorPeers;
  /** Whether the replica has records, or {@link LedgerPorts.maySign} has decided. */
  private isAdmitted: boolean;
  private wasSilent = false;
  /** The newest certificate, until it is in the log. */
  private unrecorded: { readonly certificate: ExecutedCertificate; readonly sinceMs: number } | undefined;
  /** Intercepts this replica's messages to simulate a Byzantine fault. Undefined for an honest replica. */
  private adversary: Adversary | undefined;
  private readonly ledger: Ledger;
  private readonly pending: PendingRequests<LedgerTicket>;
  private readonly verifier: SignatureVerifier;
  private readonly signatures: RequiredSignatures;
  private readonly records: RecordLog;
  private unwritten: Unwritten | undefined;
  private isFlushing = false;
  /** Durable effects whose messages wait until the store has room to note that this key has signed. */
  private unsent: Effects | undefined;
  private storeRefusal: Error | undefined;
  private storeRetryAtMs = Number.NEGATIVE_INFINITY;
  private tickedAtMs = Number.NEGATIVE_INFINITY;
  private savedAt = { batches: 0, entries: 0 };
  private lastTimestamp = 0;

  constructor(
    readonly settings: LedgerSettings,
    private readonly ports: LedgerPorts,
  ) {
    const { sha256, self, validators, realm } = settings;
    const { engine, store, checks, clock } = ports;
    this.archive = new Archive(sha256, store);
    this.pending = new PendingRequests(self);
    this.signatures = new RequiredSignatures(realm, new Validators(validators.length), sha256);
    this.records = new RecordLog(engine.log, LEDGER_GROUP);
    const records = this.records.read(sha256);
    const { replica, ledger, hasForgotten } = openReplica(settings, records, {
      store,
      archive: this.archive,
      clock,
      onExecuted: (execution) => {
        this.archive.executed(execution);
        this.pending.execute(execution);
      },
    });
    this.replica = replica;
    this.ledger = ledger;
    this.hasForgotten = hasForgotten;
    this.isAdmitted = records.length > 0 || hasForgotten;
    this.peers = new ValidatorPeers(settings, replica, ports);
    this.savedAt = { batches: ledger.executed, entries: ledger.sequence };
    for (const known of [replica.checkpoint, records.findLast((record) => record.type === "certified")?.certificate]) {
      if (known !== undefined && known.batch <= ledger.executed) this.archive.certified(known);
    }
    const judge = {
      spares: (from: Validator, message: Message) => replica.skipsVerification(from, message),
      judged: (from: Validator, message: Message, hold: boolean) => this.judged(from, message, hold),
    };
    this.verifier = new SignatureVerifier(validators.length, checks, judge, () => engine.wakeComponents());
  }

  private judged(from: Validator, message: Message, hold: boolean): void {
    const { replica, verifier, signatures } = this;
    if (!hold) replica.suspect(from, "badSignature");
    else if (this.adversary?.hear?.(from, message) !== false) replica.step(from, message);
    for (const returned of replica.takeReturned()) {
      verifier.receive(returned.from, returned.message, signatures.of(returned.message));
    }
  }

  /** The number of entries executed here. */
  get sequence(): number {
    return this.ledger.sequence;
  }

  /** The number of requests waiting to be ordered. */
  get waiting(): number {
    return this.pending.size;
  }

  /** Whether this node takes part in quorums. */
  get signs(): boolean {
    return this.isAdmitted && !this.replica.isSilent;
  }

  /** The number of reachable validators that sign, including this one. */
  get reachable(): number {
    return Number(this.signs) + this.peers.signing;
  }

  /** The out-of-space error that has paused this replica, if any. */
  get refusal(): Error | undefined {
    return this.storeRefusal ?? this.ports.engine.disk.refusal;
  }

  /** An increasing timestamp for a request without a client. Correctness does not depend on it. */
  nextTimestamp(): number {
    this.lastTimestamp = Math.max(this.lastTimestamp + 1, Math.floor(this.ports.clock.wallMs() * 1_000));
    return this.lastTimestamp;
  }

  /** The caller must have verified the client's signature, if there is one. */
  submit(request: PbftRequest, ticket: LedgerTicket): void {
    this.pending.add(request, ticket);
    this.ports.engine.wakeComponents();
  }

  receive(peer: ReplicaId, bytes: Uint8Array): void {
    const from = this.peers.validatorOf(peer);
    // Drop messages from a replica that is proven faulty before paying for signature checks (rule P3).
    if (from === undefined || !this.isAdmitted || this.replica.evidence.has(from)) return;
    for (const message of messagesIn(bytes, this.settings.sha256)) {
      if (message === undefined) this.replica.suspect(from, "badMessage");
      else this.verifier.receive(from, message, this.signatures.of(message));
    }
  }

  takePart(flush: JoinedFlush, nowMs: number): void {
    if (!this.isAdmitted && !this.admit()) return;
    if (nowMs - this.tickedAtMs >= TICK_MS) this.tick(nowMs);
    this.verifier.work();
    if (this.isFlushing || !this.sendWritten(nowMs)) return;
    this.unwritten ??= this.collect(nowMs);
    if (this.unwritten === undefined || !this.settle(this.unwritten, nowMs)) return;
    const { effects, records, sinceMs } = this.unwritten;
    if (records.length > 0 && !this.hasRoom(records, nowMs - sinceMs)) return;
    this.unwritten = undefined;
    if (records.length === 0) {
      this.finish(effects);
      return;
    }
    this.isFlushing = true;
    flush.records.push(...records);
    flush.written.push(() => {
      this.isFlushing = false;
      this.records.written();
      this.unsent = effects;
      this.sendWritten(nowMs);
    });
  }

  private admit(): boolean {
    const maySign = this.ports.maySign();
    if (maySign === false) this.replica.silence();
    this.isAdmitted = maySign !== undefined;
    return this.isAdmitted;
  }

  /**
   * Notes in the store that this key has signed, then sends the durable messages. @returns false while the store is
   * full
   */
  private sendWritten(nowMs: number): boolean {
    const { unsent } = this;
    if (unsent === undefined) return true;
    if (!this.tryStore(nowMs, () => this.ports.store.markSigned())) return false;
    if (this.signs) this.ports.signing?.();
    this.unsent = undefined;
    this.finish(unsent);
    return true;
  }

  /** Stores settled batches before their records can leave the log. @returns false while the store is full */
  private settle(unwritten: Unwritten, nowMs: number): boolean {
    const { settled } = unwritten.effects;
    if (unwritten.isSettled) return true;
    unwritten.isSettled = this.tryStore(nowMs, () => this.archive.settle(settled));
    if (unwritten.isSettled && settled.length > 0) this.saveState();
    return unwritten.isSettled;
  }

  /** Runs a write to the store. @returns false if the disk is full and the write must be retried */
  private tryStore(nowMs: number, work: () => void): boolean {
    if (nowMs < this.storeRetryAtMs) return false;
    const refusal = refusalOf(work);
    if (refusal?.message !== this.storeRefusal?.message) this.ports.roomChanged?.(refusal);
    this.storeRefusal = refusal;
    if (refusal !== undefined) this.storeRetryAtMs = nowMs + ROOM_RETRY_MS;
    return refusal === undefined;
  }

  /** Makes this replica Byzantine for a chaos test, or honest again if `make` is undefined. */
  misbehave(make: MakeAdversary | undefined): void {
    const { self, validators, realm, sha256, sign } = this.settings;
    const random = new Prng(self + 1);
    this.adversary = make?.({ self, validators: new Validators(validators.length), realm, sha256, sign, random });
  }

  private tick(nowMs: number): void {
    this.tickedAtMs = nowMs;
    this.replica.tick(nowMs, this.ports.clock.wallMs());
    this.peers.announce(nowMs);
    if (this.replica.isSilent && !this.wasSilent) this.ports.silenced?.();
    this.wasSilent = this.replica.isSilent;
    for (const { to, message } of this.adversary?.act?.(nowMs) ?? []) this.transmit(to, [message]);
  }

  /** Submits pending requests and takes the replica's effects. */
  private collect(nowMs: number): Unwritten | undefined {
    const { replica, pending, archive } = this;
    pending.submit((requests) => (replica.pendingBundles < MAX_PENDING_BUNDLES ? replica.submit(requests) : undefined));
    const effects = replica.takeEffects();
    for (const record of effects.records) if (record.type === "decided") archive.decided(record.certificate);
    for (const certificate of effects.certified) archive.certified(certificate);
    const certified = this.certificateToRecord(effects, nowMs);
    if (effects === NO_EFFECTS && certified === undefined) return undefined;
    const kept = certified === undefined ? effects.records : [...effects.records, certified];
    return { effects, records: kept.length === 0 ? [] : this.records.append(kept), sinceMs: nowMs, isSettled: false };
  }

  /**
   * A closed ledger cannot certify its last batches again, so the log keeps the newest certificate. It is written once
   * per tick and with each renewal, and never makes an answer wait for a flush.
   */
  private certificateToRecord(effects: Effects, nowMs: number): LedgerRecord | undefined {
    const isRenewal = effects.records[0]?.type === "renewal";
    const certificate = isRenewal ? this.archive.newest : effects.certified.at(-1);
    if (certificate !== undefined) this.unrecorded = { certificate, sinceMs: this.unrecorded?.sinceMs ?? nowMs };
    const { unrecorded } = this;
    if (unrecorded === undefined) return undefined;
    const mayWrite = effects === NO_EFFECTS || effects.records.length > 0;
    const isDue = isRenewal || (mayWrite && nowMs - unrecorded.sinceMs >= TICK_MS);
    if (!isDue || (this.ports.engine.features.policy?.controlLevel() ?? 0) < RESTORE_LEVEL) return undefined;
    this.unrecorded = undefined;
    return { type: "certified", certificate: unrecorded.certificate };
  }

  /** Records wait for disk space like Raft entries, and the replica's messages wait with them (rule D9). */
  private hasRoom(records: readonly LogRecord[], waitedMs: number): boolean {
    const { disk } = this.ports.engine;
    // A full disk's reserve is for keepalives and releases.
    return disk.state === "ok" && (disk.take("command", bytesOf(records)) || waitedMs >= ROOM_WAIT_MS);
  }

  /** Once the effects are durable, sends their messages, tells the replica and answers certified requests. */
  private finish(effects: Effects): void {
    this.send(effects.messages);
    this.replica.persisted(effects);
    for (const { batch } of effects.certified) {
      for (const { ticket, ...answer } of this.pending.certify(batch)) ticket(answer);
    }
    this.ports.engine.wakeComponents();
  }

  private send(messages: readonly Outgoing[]): void {
    if (messages.length === 0) return;
    const isSame = this.adversary === undefined && messages.every(({ to }) => to === "all");
    const all = isSame ? frameOf(messages.map(({ message }) => message)) : undefined;
    for (const to of this.settings.validators.keys()) {
      if (to === this.settings.self) continue;
      if (all !== undefined) this.transmitFrame(to, all);
      else this.transmit(to, this.messagesTo(to, messages));
    }
  }

  private messagesTo(to: Validator, messages: readonly Outgoing[]): Message[] {
    const own = messages.filter((outgoing) => outgoing.to === "all" || outgoing.to === to);
    return own.flatMap(({ message }) => this.adversary?.send(to, message) ?? [message]);
  }

  private transmit(to: Validator, messages: readonly Message[]): void {
    if (messages.length > 0) this.transmitFrame(to, frameOf(messages));
  }

  private transmitFrame(to: Validator, payload: Uint8Array): void {
    const peer = this.peers.connected(to);
    if (peer !== undefined) this.ports.engine.send(peer, { type: "ledger", payload });
  }

  private saveState(): void {
    const { ledger, savedAt, ports } = this;
    const batches = ledger.executed - savedAt.batches;
    const isDue = ledger.sequence - savedAt.entries >= STATE_EVERY_ENTRIES || batches >= STATE_EVERY_BATCHES;
    if (!isDue || batches < MIN_STATE_BATCHES) return;
    this.savedAt = { batches: ledger.executed, entries: ledger.sequence };
    // A full disk is harmless here: the next startup just replays more.
    refusalOf(() => ports.store.saveState(ledger.executed, ledger.save()));
  }
}

/** Runs `work`. Returns its out-of-space error, or undefined on success. */
function refusalOf(work: () => void): Error | undefined {
  try {
    work();
    return undefined;
  } catch (error) {
    if (error instanceof Error && isNoRoom(error)) return error;
    throw error;
  }
}

interface OpenedReplica {
  readonly replica: Replica;
  readonly ledger: Ledger;
  /** The key signed messages of which this node has no record, so the replica never signs again (rule P5). */
  readonly hasForgotten: boolean;
}

/**
 * Recovers a replica to its last durable records. Settled batches are replayed from the newest saved state, and the
 * replica executes the rest from its records.
 */
function openReplica(
  settings: LedgerSettings,
  records: readonly LedgerRecord[],
  parts: {
    readonly store: LedgerStore;
    readonly archive: Archive;
    readonly clock: Clock;
    readonly onExecuted: (execution: BatchExecution) => void;
  },
): OpenedReplica {
  const { validators, self, realm, sha256, sign, program, bounds, timing } = settings;
  const { store, archive, clock, onExecuted } = parts;
  const ledger = new Ledger({ sha256, nodes: validators.length, program, onExecuted });
  executeSettled(ledger, store, Math.min(settledBefore(records), store.batches));
  const hasForgotten = store.hasSigned && records.length === 0;
  const replica = new Replica(
    {
      self,
      replicas: validators.length,
      realm,
      sha256,
      sign,
      application: ledger,
      bounds,
      timing,
      history: { read: (batch) => archive.decidedBatch(batch) },
      observes: hasForgotten,
    },
    records,
    clock.monotonicMs(),
    clock.wallMs(),
  );
  return { replica, ledger, hasForgotten };
}

function executeSettled(ledger: Ledger, store: LedgerStore, last: number): void {
  const saved = store.stateUpTo(last);
  if (saved !== undefined) ledger.restore(saved.state);
  while (ledger.executed < last) {
    const kept = store.read(ledger.executed + 1);
    assert(kept !== undefined, "the store holds every batch up to its last");
    ledger.execute(kept.body);
  }
}
