import { isServed } from "../../../core/kernel/feature-level.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { Prng } from "../../../core/kernel/prng.ts";
import type { Answer } from "../../../core/ledger/pending-requests.ts";
import { Succession } from "../../../core/ledger/succession.ts";
import type { Term } from "../../../core/ledger/term.ts";
import type { ValidatorSet } from "../../../core/ledger/validator-sets.ts";
import type { Adversary, MakeAdversary } from "../../../core/pbft/adversary.ts";
import { frameOf } from "../../../core/pbft/frames.ts";
import { type Effects, NO_EFFECTS, type Outgoing } from "../../../core/pbft/outbox.ts";
import type { LedgerRecord } from "../../../core/pbft/records.ts";
import type { Replica } from "../../../core/pbft/replica.ts";
import type { ExecutedCertificate, Message, PbftRequest, ReplicaId as Validator } from "../../../core/pbft/types.ts";
import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import { isNoRoom } from "../../../core/wal/errors.ts";
import type { LogRecord } from "../../../core/wal/records.ts";
import type { CacheEngineDependencies } from "../cache/cache-host.ts";
import type { GroupDependencies } from "../consensus/group-dependencies.ts";
import type { JoinedFlush, LoopComponent } from "../loop-component.ts";
import type { Clock } from "../ports.ts";
import { Archive } from "./archive.ts";
import type { LedgerSettings, PresentSettings } from "./ledger-settings.ts";
import type { LedgerStore } from "./ledger-store.ts";
import { bytesOf, RecordLog } from "./record-log.ts";
import { historyOf, replayStored, setsIn } from "./replay.ts";
import { type SignatureChecks, SignatureVerifier } from "./signature-verifier.ts";
import { type ValidatorPeerDependencies, ValidatorPeers } from "./validator-peers.ts";

/** The group id of the ledger's records in the write-ahead log. It is above every shard's id. */
export const LEDGER_GROUP: GroupId = 1_000;

const TICK_MS = 10;
/**
 * The most *bundles*, signed groups of client requests, that this node has in flight. Each costs every peer a signature
 * check, so requests that arrive meanwhile are batched into the next.
 */
const MAX_PENDING_BUNDLES = 1;
/**
 * If records have not fitted into the log's segment for this long and the disk is not full, they are written anyway.
 * The log then creates a segment that is large enough.
 */
const ROOM_WAIT_MS = 100;
/** The state is saved after this many entries or batches, which is about a second of replay at startup. */
const STATE_EVERY_ENTRIES = 50_000;
const STATE_EVERY_BATCHES = 10_000;
const MIN_STATE_BATCHES = 4 * limits.maxBatchesAhead;
/** The retry interval for a store whose disk is full. */
const ROOM_RETRY_MS = 500;

export interface LedgerHostDependencies extends ValidatorPeerDependencies {
  readonly engine: ValidatorPeerDependencies["engine"] &
    Pick<GroupDependencies, "log" | "disk" | "features"> &
    Pick<CacheEngineDependencies, "wakeComponents">;
  readonly store: LedgerStore;
  readonly checks: SignatureChecks;
  readonly clock: Clock;
  /** Called with the error when the store runs out of space, and with undefined when it recovers. */
  readonly roomChanged?: (refusal: Error | undefined) => void;
  /**
   * Whether a replica with an empty log may sign. It may not if its key could have voted before, because it could
   * contradict that vote. The host does nothing while this returns undefined (rule P5).
   */
  readonly maySign: () => boolean | undefined;
  /**
   * Whether this node may sign with a key that the given validator set newly assigns to it. It may only if its log
   * would contain every vote that the key has cast (rule P5).
   */
  readonly mayUseNewKey?: (set: ValidatorSet) => boolean;
  /** Whether a restore or recovery has ended the ledger. */
  readonly isClosed?: () => boolean;
  /** Called when a change of validators has taken effect. */
  readonly changed?: (set: ValidatorSet) => void;
  /** Called before signed messages leave. */
  readonly signing?: () => void;
  /** Called once, when the host first notices that the replica has been silenced and so may not sign. */
  readonly silenced?: () => void;
}

/** Receives the result of a request. */
export type LedgerTicket = (answer: Omit<Answer<unknown>, "ticket">) => void;

const NOT_SIGNING = { end: { type: "refused", reason: "not_signing" }, batch: 0 } as const;

/** Effects that are waiting to join a flush. */
interface Unwritten {
  readonly effects: Effects;
  readonly records: readonly LogRecord[];
  readonly sinceMs: number;
  /** Whether the store has the batches in `effects.settled`, which need no more votes. */
  isSettled: boolean;
}

/**
 * Runs the pure PBFT replica in the engine's loop. Incoming messages pass the signature verifier first. Effects are
 * handled one set at a time, in the only safe order (rule D3): store the settled batches, flush the records to the log,
 * note in the store that this key has signed, and only then send messages and answer clients. On a full disk the ledger
 * waits at its current step while the rest of the node continues.
 */
export class LedgerHost implements LoopComponent<"ledger"> {
  readonly messageTypes = ["ledger"] as const;
  readonly archive: Archive;
  /** This node's key signed messages that are missing from the log, so it never signs again (rule P5). */
  readonly hasForgotten: boolean;
  readonly peers: ValidatorPeers;
  /**
   * Whether it is decided if this replica may sign: it has log records, or {@link LedgerHostDependencies.maySign} has
   * answered.
   */
  private isAdmitted: boolean;
  settings: PresentSettings;
  /**
   * When the present validator set took over, on the monotonic clock. -Infinity if that was before this process
   * started.
   */
  private changedAtMs = Number.NEGATIVE_INFINITY;
  private wasSilenced = false;
  /** The newest execution certificate, while it has not been written to the log yet. */
  private unrecorded: { readonly certificate: ExecutedCertificate; readonly sinceMs: number } | undefined;
  /** Intercepts this replica's messages to simulate a Byzantine fault. Undefined for an honest replica. */
  private adversary: Adversary | undefined;
  private makeAdversary: MakeAdversary | undefined;
  private readonly succession: Succession<LedgerTicket>;
  private verifier: SignatureVerifier;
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
    settings: LedgerSettings,
    private readonly deps: LedgerHostDependencies,
  ) {
    const { engine, store, clock } = deps;
    this.archive = new Archive(settings.sha256, store, () => this.sets);
    this.records = new RecordLog(engine.log, LEDGER_GROUP);
    const records = this.records.read(settings.sha256);
    this.hasForgotten = store.hasSigned && records.length === 0;
    this.isAdmitted = records.length > 0 || this.hasForgotten;
    this.succession = new Succession(
      settings,
      {
        history: historyOf(store),
        replay: (ledger, last) => replayStored(ledger, store, last),
        clock,
        mayEnd: () => this.mayChange,
        isClosed: () => deps.isClosed?.() === true,
        mayUseNewKey: (set) => deps.mayUseNewKey?.(set) === true,
        onExecuted: (execution) => this.archive.executed(execution),
        onMessage: (from, message) => this.verifier.receive(from, message, this.term.claimsOf(message)),
        onTerm: () => this.enterTerm(),
        send: (node, frame) => this.peers.send(node, frame),
      },
      records,
      // The last validator set in which this key may have signed. The store shows it even without the log, because a
      // validator set signs nothing until the previous set's last batch is stored.
      this.hasForgotten ? setsIn(settings, store).at(-1) : undefined,
    );
    const { ledger, term } = this.succession;
    this.settings = presentSettings(settings, term);
    this.verifier = this.verifierOf(term);
    this.peers = new ValidatorPeers(this, deps);
    this.savedAt = { batches: ledger.executed, entries: ledger.sequence };
    const certified = records.findLast((record) => record.type === "certified")?.certificate;
    for (const known of [term.replica.checkpoint, certified]) {
      if (known !== undefined && known.batch <= ledger.executed) this.archive.certified(known);
    }
  }

  private enterTerm(): void {
    const { term, deps } = this;
    this.settings = presentSettings(this.settings, term);
    this.verifier = this.verifierOf(term);
    this.changedAtMs = deps.clock.monotonicMs();
    this.misbehave(this.makeAdversary);
    deps.changed?.(term.set);
  }

  private verifierOf(term: Term): SignatureVerifier {
    const { checks, engine } = this.deps;
    const judge = {
      spares: (from: Validator, message: Message) => term.replica.skipsVerification(from, message),
      judged: (from: Validator, message: Message, hold: boolean) => {
        // A signature check on another thread may finish after the validator set has changed. Drop its result, because
        // the old set's replica must not touch the ledger again.
        if (term === this.term) this.judged(from, message, hold);
      },
    };
    return new SignatureVerifier(term.validators.count, checks, judge, () => engine.wakeComponents());
  }

  private judged(from: Validator, message: Message, hold: boolean): void {
    const { replica, verifier, term } = this;
    if (!hold) replica.suspect(from, "badSignature");
    else if (this.adversary?.hear?.(from, message) !== false) replica.step(from, message);
    for (const returned of replica.takeReturned()) {
      verifier.receive(returned.from, returned.message, term.claimsOf(returned.message));
    }
  }

  /** This node's part in the present validator set. */
  get term(): Term {
    return this.succession.term;
  }

  get replica(): Replica {
    return this.succession.term.replica;
  }

  /** The validator sets so far. The last one is the present set. */
  get sets(): readonly ValidatorSet[] {
    return this.succession.ledger.sets;
  }

  get sinceChangeMs(): number {
    return this.deps.clock.monotonicMs() - this.changedAtMs;
  }

  /** Whether the validators may change. They stay the same until the cluster has reached the base level. */
  get mayChange(): boolean {
    return this.isServing;
  }

  private get isServing(): boolean {
    return isServed(this.deps.engine.features.policy?.controlLevel() ?? 0);
  }

  /** The sequence number of the last entry executed here. */
  get sequence(): number {
    return this.succession.ledger.sequence;
  }

  /** The number of requests waiting to be ordered. */
  get waiting(): number {
    return this.succession.pending.size;
  }

  get isBusy(): boolean {
    return this.succession.isWaiting || (this.unwritten ?? this.unsent) !== undefined;
  }

  isDue(nowMs: number): boolean {
    const isStatusDue = nowMs - this.tickedAtMs >= this.settings.timing.statusIntervalMs;
    return isStatusDue || this.unrecorded !== undefined;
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
    return this.storeRefusal ?? this.deps.engine.disk.refusal;
  }

  /** An increasing timestamp for a request without a client. Correctness does not depend on it. */
  nextTimestamp(): number {
    this.lastTimestamp = Math.max(this.lastTimestamp + 1, Math.floor(this.deps.clock.wallMs() * 1_000));
    return this.lastTimestamp;
  }

  /** Whether this ledger has an entry for the request's identity. */
  remembers(request: PbftRequest): boolean {
    return this.succession.ledger.remembers(this.settings.node, request);
  }

  /** The caller must have verified the client's signature, if there is one. */
  submit(request: PbftRequest, ticket: LedgerTicket): void {
    this.succession.pending.add(request, ticket);
    this.deps.engine.wakeComponents();
  }

  receive(peer: ReplicaId, { payload }: { readonly payload: Uint8Array }): void {
    const node = this.deps.nodes().get(peer)?.nodeId;
    const frame = this.peers.frameFrom(payload);
    if (node !== undefined && frame !== undefined && this.isAdmitted) this.succession.receive(node, frame);
  }

  joinFlush(flush: JoinedFlush, nowMs: number): void {
    if (!this.isAdmitted && !this.admit()) return;
    if (nowMs - this.tickedAtMs >= TICK_MS) this.advanceTimers(nowMs);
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
    const maySign = this.deps.maySign();
    // `maySign` vouches only for the key that the node started with. A replica that lacks its key now stays silent,
    // because a key that arrives later may have been used before.
    if (maySign === false || (maySign === true && !this.replica.hasKey)) this.replica.silence();
    this.isAdmitted = maySign !== undefined;
    return this.isAdmitted;
  }

  /**
   * Notes in the store that this key has signed, and then sends the messages whose records are durable.
   *
   * @returns false while the store's disk is full
   */
  private sendWritten(nowMs: number): boolean {
    const { unsent } = this;
    if (unsent === undefined) return true;
    if (!this.tryStore(nowMs, () => this.deps.store.markSigned())) return false;
    if (this.signs) this.deps.signing?.();
    this.unsent = undefined;
    this.finish(unsent);
    return true;
  }

  /**
   * Stores the batches that need no more votes, before their records can be dropped from the log.
   *
   * @returns false while the store's disk is full
   */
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
    if (refusal?.message !== this.storeRefusal?.message) this.deps.roomChanged?.(refusal);
    this.storeRefusal = refusal;
    if (refusal !== undefined) this.storeRetryAtMs = nowMs + ROOM_RETRY_MS;
    return refusal === undefined;
  }

  /** Makes this replica Byzantine for a chaos test, or honest again if `make` is undefined. */
  misbehave(make: MakeAdversary | undefined): void {
    const { self, validators, realm } = this.term;
    const { sha256 } = this.settings;
    const sign = make && this.succession.signer();
    this.makeAdversary = make;
    this.adversary = sign && make?.({ self, validators, realm, sha256, sign, random: new Prng(self + 1) });
  }

  private advanceTimers(nowMs: number): void {
    const { replica, term } = this;
    this.tickedAtMs = nowMs;
    this.succession.tick(nowMs, this.deps.clock.wallMs());
    this.peers.announce(nowMs);
    const isSilenced = replica.isSilenced && term.isMember;
    if (isSilenced && !this.wasSilenced) this.deps.silenced?.();
    this.wasSilenced = isSilenced;
    for (const { to, message } of this.adversary?.act?.(nowMs) ?? [])
      this.transmit(term.set.nodes[to] ?? "", [message]);
  }

  /** Submits pending requests and takes the replica's effects. */
  private collect(nowMs: number): Unwritten | undefined {
    const { succession, archive } = this;
    const effects = succession.takeEffects(MAX_PENDING_BUNDLES);
    if (this.replica.isSilent) for (const ticket of succession.pending.withdraw()) ticket(NOT_SIGNING);
    for (const record of effects.records) if (record.type === "decided") archive.decided(record.certificate);
    for (const certificate of effects.certified) archive.certified(certificate);
    const certified = this.certificateToRecord(effects, nowMs);
    if (effects === NO_EFFECTS && certified === undefined) return undefined;
    const kept = certified === undefined ? effects.records : [...effects.records, certified];
    return { effects, records: kept.length === 0 ? [] : this.records.append(kept), sinceMs: nowMs, isSettled: false };
  }

  /**
   * Returns a log record with the newest certificate, if one is due. The log must keep that certificate, because a
   * closed ledger cannot certify its last batches again after a restart. It is written at most once per tick, and with
   * each `renewal` record, which supersedes all earlier records. It never makes an answer wait for an extra flush.
   */
  private certificateToRecord(effects: Effects, nowMs: number): LedgerRecord | undefined {
    const isRenewal = effects.records[0]?.type === "renewal";
    const certificate = isRenewal ? this.archive.newest : effects.certified.at(-1);
    if (certificate !== undefined) this.unrecorded = { certificate, sinceMs: this.unrecorded?.sinceMs ?? nowMs };
    const { unrecorded } = this;
    if (unrecorded === undefined) return undefined;
    const mayWrite = effects === NO_EFFECTS || effects.records.length > 0;
    const isDue = isRenewal || (mayWrite && nowMs - unrecorded.sinceMs >= TICK_MS);
    // Below the base level, the release that wrote this log must still be able to read it.
    if (!isDue || !this.isServing) return undefined;
    this.unrecorded = undefined;
    return { type: "certified", certificate: unrecorded.certificate };
  }

  /** Records wait for disk space like Raft entries, and the replica's messages wait with them (rule D9). */
  private hasRoom(records: readonly LogRecord[], waitedMs: number): boolean {
    const { disk } = this.deps.engine;
    // Write nothing on a full disk, whose remaining space is reserved for keepalives and releases.
    return disk.state === "ok" && (disk.take("command", bytesOf(records)) || waitedMs >= ROOM_WAIT_MS);
  }

  /** Once the effects are durable, sends their messages, tells the replica and answers certified requests. */
  private finish(effects: Effects): void {
    this.send(effects.messages);
    this.replica.persisted(effects);
    for (const { batch } of effects.certified) {
      for (const { ticket, ...answer } of this.succession.pending.certify(batch)) ticket(answer);
    }
    this.deps.engine.wakeComponents();
  }

  private send(messages: readonly Outgoing[]): void {
    if (messages.length === 0) return;
    const { term, adversary, settings } = this;
    const isSame = adversary === undefined && messages.every(({ to }) => to === "all");
    const all = isSame
      ? frameOf(
          messages.map(({ message }) => message),
          term.set.number,
        )
      : undefined;
    for (const node of term.set.nodes) {
      if (node === settings.node) continue;
      if (all !== undefined) this.peers.send(node, all);
      else this.transmit(node, term.messagesTo(node, messages, adversary));
    }
    if (messages.every(({ to, message }) => to === "all" && message.type !== "status")) return;
    for (const node of this.peers.followers) this.transmit(node, term.messagesTo(node, messages, adversary));
  }

  private transmit(node: string, messages: readonly Message[]): void {
    if (messages.length > 0) this.peers.send(node, frameOf(messages, this.term.set.number));
  }

  private saveState(): void {
    const { savedAt, deps } = this;
    const { ledger } = this.succession;
    const batches = ledger.executed - savedAt.batches;
    const isDue = ledger.sequence - savedAt.entries >= STATE_EVERY_ENTRIES || batches >= STATE_EVERY_BATCHES;
    if (!isDue || batches < MIN_STATE_BATCHES) return;
    this.savedAt = { batches: ledger.executed, entries: ledger.sequence };
    // A full disk is harmless here: the next startup just replays more.
    refusalOf(() => deps.store.saveState(ledger.executed, ledger.save()));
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

function presentSettings(settings: LedgerSettings, { realm, set, self }: Term): PresentSettings {
  return { ...settings, realm, validators: set.nodes, self };
}
