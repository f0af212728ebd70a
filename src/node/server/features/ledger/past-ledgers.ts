/** Serves the ledgers that the present genesis continues, and fetches those that this node lacks from the others. */
import type { Logger } from "../../../../core/kernel/logger.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";
import type { Engine } from "../../../engine/engine.ts";
import type { AnnouncedValidators } from "../../../engine/ledger/announced-validators.ts";
import { Archive } from "../../../engine/ledger/archive.ts";
import { replayStored } from "../../../engine/ledger/replay.ts";
import { SqliteLedger } from "../../../io/sqlite/ledger.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../../../core/kernel/bytes.ts";
import { readDigest, writeDigest } from "../../../../core/kernel/digest.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { appendProgram } from "../../../../core/ledger/appending.ts";
import { Ledger } from "../../../../core/ledger/ledger.ts";
import type { PastIdentities } from "../../../../core/ledger/past-identities.ts";
import type { ReplicaId } from "../../../../core/raft/types.ts";
import { isNoRoom } from "../../../../core/wal/errors.ts";
import { nodeLimits } from "../../../limits.ts";
import { type LedgerEnd, type LedgerGenesis, predecessorsOf } from "./genesis.ts";
import { decodeLoggedBatch, encodeLoggedBatch, LedgerCopy, reachesEnd } from "./ledger-copy.ts";
import { ledgerPath, removeDatabase } from "./ledger-files.ts";
import { sha256 } from "./sha256.ts";
import { LedgerTexts } from "./texts.ts";

/** How long a node waits for batches before it asks the next peer. */
const ANSWER_MS = 500;
/** Sent in place of a batch number, this value says that the sender lacks the ledger. */
const LACKING = 0;

export interface PastLedger {
  readonly genesis: LedgerGenesis;
  readonly ledgerEnd: LedgerEnd;
  texts: LedgerTexts;
  /** Undefined until this node has the whole ledger. */
  archive: Archive | undefined;
  /**
   * The client requests that this ledger has recorded, for recognizing retries. Undefined until this node has the whole
   * ledger.
   */
  identities: PastIdentities | undefined;
  /** Whether this node and every other validator were found to lack the ledger. The node still keeps requesting it. */
  isLost: boolean;
}

/**
 * A ledger that this node is fetching. Its batches are executed as they arrive, because executing all of them at the
 * end would block the event loop.
 */
interface Fetch {
  readonly past: PastLedger;
  readonly copy: LedgerCopy;
  readonly state: Ledger;
}

interface PastLedgerDependencies {
  readonly engine: Pick<Engine, "send" | "wakeComponents" | "isConnected">;
  readonly validators: AnnouncedValidators;
  readonly monotonicMs: () => number;
  readonly log: Pick<Logger, "info" | "warn">;
  /** The other members that are validators, or undefined while this node has not learned the members. */
  readonly otherValidators?: () => readonly ReplicaId[] | undefined;
}

/**
 * Each peer message names a ledger and a batch number. A message without batches requests those from that number on.
 * Only a node with the whole ledger replies with batches, and any other replies with `LACKING`. The receiver trusts no
 * peer: it checks every signature, and checks the last entry against the end that the genesis records.
 */
export class PastLedgers {
  /** Oldest first. */
  readonly all: readonly PastLedger[];
  /** When submits stop waiting for a missing ledger. The first submit that waits sets it. */
  submitsWaitUntilMs: number | undefined;
  private readonly stores = new Map<PastLedger, SqliteLedger>();
  /** The peers that have said that they lack a ledger. */
  private readonly lacking = new Map<PastLedger, Set<ReplicaId>>();
  /** The fetch in progress. It begins when the first batch arrives. */
  private fetch: Fetch | undefined;
  private lastPieceAtMs = 0;
  private lastQuery = { peer: 0, atMs: Number.NEGATIVE_INFINITY };
  private lastFailure = "";

  constructor(
    private readonly directory: string,
    present: LedgerGenesis,
    private readonly deps: PastLedgerDependencies,
  ) {
    this.all = predecessorsOf(present).map(({ genesis, ledgerEnd }) => {
      return {
        genesis,
        ledgerEnd,
        texts: new LedgerTexts(genesis.nodes),
        archive: undefined,
        identities: undefined,
        isLost: false,
      };
    });
    for (const past of this.all) {
      const store = this.open(past);
      past.isLost = store.isLost;
      if (!reachesEnd(store, past.ledgerEnd)) continue;
      const state = emptyState(past);
      replayStored(state, store, past.ledgerEnd.batch);
      serve(past, store, state);
    }
  }

  /** The earlier ledger that holds the entry with this number. Undefined if the entry belongs to the current ledger. */
  of(sequence: number): PastLedger | undefined {
    return this.all.find(({ ledgerEnd }) => sequence <= ledgerEnd.sequence);
  }

  /**
   * Whether another node is actively sending a ledger. False once the sender has been silent for a while, although the
   * batches received so far are kept.
   */
  get isFetching(): boolean {
    return this.fetch !== undefined && this.deps.monotonicMs() - this.lastPieceAtMs < nodeLimits.pastLedgerSilenceMs;
  }

  /**
   * A ledger that this node lacks and can still expect to receive. Until it arrives, the node could mistake a retry for
   * a new request.
   */
  get awaited(): PastLedger | undefined {
    return this.all.findLast(({ archive, isLost }) => archive === undefined && !isLost);
  }

  /** The ledger to fetch next. The newest comes first, because an older one is more likely to be lost everywhere. */
  private get wanted(): PastLedger | undefined {
    return this.fetch?.past ?? this.awaited ?? this.all.findLast(({ archive }) => archive === undefined);
  }

  tick(): void {
    const { engine, monotonicMs } = this.deps;
    if (this.wanted === undefined || monotonicMs() - this.lastQuery.atMs < ANSWER_MS) return;
    this.noteLoss(this.wanted);
    const peers = [...this.deps.validators.keys()].filter((peer) => engine.isConnected(peer)).toSorted((a, b) => a - b);
    const next = peers.find((peer) => peer > this.lastQuery.peer) ?? peers[0];
    if (next !== undefined) this.request(next);
  }

  receive(peer: ReplicaId, bytes: Uint8Array): void {
    try {
      const reader = new ByteReader(bytes);
      const clusterId = readDigest(reader);
      const from = reader.varint();
      const past = this.all.find(({ genesis }) => genesis.clusterId === clusterId);
      if (past === undefined) return;
      if (from === LACKING) this.heardLacking(peer, past);
      else if (reader.remaining === 0) this.answer(peer, past, from);
      else if (past === this.wanted && from === this.nextBatch) this.take(peer, past, reader);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
    }
  }

  close(): void {
    for (const store of this.stores.values()) store.close();
  }

  private get nextBatch(): number {
    return (this.fetch?.copy.end.batch ?? 0) + 1;
  }

  private heardLacking(peer: ReplicaId, past: PastLedger): void {
    if (this.deps.otherValidators?.()?.includes(peer) !== true) return;
    this.lacking.getOrInsertComputed(past, () => new Set()).add(peer);
  }

  /**
   * Marks the ledger as lost once every other validator lacks it. The mark is durable, because every restart would
   * otherwise refuse requests until all validators were up.
   */
  private noteLoss(past: PastLedger): void {
    const { otherValidators, log } = this.deps;
    const lacking = this.lacking.get(past);
    if (past.isLost || otherValidators?.()?.every((peer) => lacking?.has(peer) === true) !== true) return;
    past.isLost = true;
    this.fetch = undefined;
    const message = `no validator has the earlier ledger that ends with entry ${past.ledgerEnd.sequence}: a retry of one of its entries is appended again`;
    log.warn({ ledger: past.genesis.clusterId }, message);
    unlessFull(() => this.open(past).markLost());
  }

  private request(peer: ReplicaId): void {
    const { wanted } = this;
    if (wanted === undefined) return;
    this.lastQuery = { peer, atMs: this.deps.monotonicMs() };
    this.send(peer, messageAbout(wanted, this.nextBatch));
  }

  private answer(peer: ReplicaId, past: PastLedger, from: number): void {
    if (past.archive === undefined) return this.send(peer, messageAbout(past, LACKING));
    const message = messageAbout(past, from);
    const empty = message.length;
    for (let i = 0; i < limits.maxBatchesAhead && message.length < limits.maxBatchBytes; i++) {
      const kept = from + i <= past.ledgerEnd.batch ? past.archive.find(from + i) : undefined;
      if (kept === undefined) break;
      message.blob(encodeLoggedBatch(kept));
    }
    if (message.length > empty) this.send(peer, message);
  }

  private take(peer: ReplicaId, past: PastLedger, batches: ByteReader): void {
    const { genesis, ledgerEnd } = past;
    this.lacking.get(past)?.delete(peer);
    try {
      this.fetch ??= { past, copy: new LedgerCopy(genesis, this.emptied(past)), state: emptyState(past) };
      const { copy, state } = this.fetch;
      while (batches.remaining > 0 && copy.end.batch < ledgerEnd.batch) {
        const batch = decodeLoggedBatch(batches.blob());
        copy.add(batch);
        if (state.isEnded) state.handOver();
        state.execute(batch.body);
      }
      this.lastPieceAtMs = this.deps.monotonicMs();
      if (copy.end.batch === ledgerEnd.batch) {
        copy.finish(ledgerEnd);
        serve(past, this.open(past), state);
        this.fetch = undefined;
        this.deps.log.info({ ledger: genesis.clusterId }, `this node now has the entries up to ${ledgerEnd.sequence}`);
      }
      this.request(peer);
    } catch (error) {
      // A full disk or a lying peer must not stop the node. The next tick starts again with another peer.
      this.fetch = undefined;
      const why = messageOf(error);
      if (why !== this.lastFailure) this.deps.log.warn({ peer }, `cannot copy the earlier ledger: ${why}`);
      this.lastFailure = why;
    }
  }

  private send(peer: ReplicaId, message: ByteWriter): void {
    this.deps.engine.send(peer, { type: "pastLedger", payload: message.written() });
    this.deps.engine.wakeComponents();
  }

  private open(past: PastLedger): SqliteLedger {
    const { clusterId } = past.genesis;
    return this.stores.getOrInsertComputed(
      past,
      () => new SqliteLedger(ledgerPath(this.directory, clusterId), clusterId, sha256),
    );
  }

  private emptied(past: PastLedger): SqliteLedger {
    this.stores.get(past)?.close();
    this.stores.delete(past);
    past.isLost = false;
    removeDatabase(ledgerPath(this.directory, past.genesis.clusterId));
    return this.open(past);
  }
}

function emptyState({ genesis }: PastLedger): Ledger {
  return new Ledger({ sha256, initialValidators: genesis, program: appendProgram, onExecuted: () => {} });
}

/**
 * Makes a complete past ledger available for reads.
 *
 * @param state the state at the ledger's end. It is saved, so that a later start need not execute the ledger again
 */
function serve(past: PastLedger, store: SqliteLedger, state: Ledger): void {
  const { batch } = past.ledgerEnd;
  if (store.stateUpTo(batch)?.batches !== batch) unlessFull(() => store.saveState(batch, state.save()));
  if (state.isEnded) state.handOver();
  const { sets } = state;
  past.identities = state.identities();
  past.texts = new LedgerTexts(past.genesis.nodes, sets);
  past.archive = new Archive(sha256, store, () => sets);
}

/** Runs a write and ignores a full disk. Use it only for writes that merely save work later. */
function unlessFull(write: () => void): void {
  try {
    write();
  } catch (error) {
    if (!(error instanceof Error && isNoRoom(error))) throw error;
  }
}

function messageAbout({ genesis }: PastLedger, batch: number): ByteWriter {
  const writer = new ByteWriter();
  writeDigest(writer, genesis.clusterId);
  writer.varint(batch);
  return writer;
}
