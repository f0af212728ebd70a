/** Serves the ledgers that the present genesis continues, and fetches those that this node lacks from the others. */
import { messageOf } from "../../client/errors.ts";
import type { Engine } from "../../engine/engine.ts";
import { Archive } from "../../engine/ledger/archive.ts";
import { replayStored } from "../../engine/ledger/replay.ts";
import { SqliteLedger } from "../../io/sqlite/ledger.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../kernel/bytes.ts";
import { readDigest, writeDigest } from "../../kernel/digest.ts";
import { CONTINUITY_LEVEL } from "../../kernel/feature-level.ts";
import { limits } from "../../kernel/limits.ts";
import { appendProgram } from "../../ledger/appending.ts";
import { Ledger } from "../../ledger/ledger.ts";
import type { ValidatorSet } from "../../ledger/validator-sets.ts";
import type { ReplicaId } from "../../raft/types.ts";
import { isNoRoom } from "../../wal/errors.ts";
import type { Logger } from "../running-node.ts";
import { type Cut, type LedgerGenesis, predecessorsOf } from "./genesis.ts";
import { decodeLoggedBatch, encodeLoggedBatch, LedgerCopy, reachesCut } from "./ledger-copy.ts";
import { ledgerPath, removeDatabase } from "./ledger-files.ts";
import { sha256 } from "./sha256.ts";
import { LedgerTexts } from "./texts.ts";

/** How long a node waits for batches before it asks the next peer. */
const ANSWER_MS = 500;

export interface PastLedger {
  readonly genesis: LedgerGenesis;
  readonly cut: Cut;
  texts: LedgerTexts;
  /** Undefined until this node has the whole ledger. */
  archive: Archive | undefined;
}

interface PastLedgerPorts {
  readonly engine: Pick<Engine, "send" | "wakeComponents" | "validators" | "isConnected"> & {
    readonly features: Pick<Engine["features"], "knows">;
  };
  readonly monotonicMs: () => number;
  readonly log: Pick<Logger, "info" | "warn">;
}

/**
 * A message names a ledger and a batch. Without batches it asks for those from there on. Only a node with the whole
 * ledger answers. The receiver trusts no peer: it checks every signature, and the end against the cut.
 */
export class PastLedgers {
  /** Oldest first. */
  readonly all: readonly PastLedger[];
  private readonly stores = new Map<PastLedger, SqliteLedger>();
  /** The copy of {@link wanted}, from the first answer on. */
  private copy: LedgerCopy | undefined;
  private asked = { peer: 0, atMs: Number.NEGATIVE_INFINITY };
  private lastFailure = "";

  constructor(
    private readonly directory: string,
    present: LedgerGenesis,
    private readonly ports: PastLedgerPorts,
  ) {
    this.all = predecessorsOf(present).map(({ genesis, cut }) => {
      return { genesis, cut, texts: new LedgerTexts(genesis.nodes), archive: undefined };
    });
    for (const past of this.all) {
      const store = this.open(past);
      if (reachesCut(store, past.cut)) serve(past, store, setsOf(past, store));
    }
  }

  /** The past ledger that has the entry, if it is not one of the present ledger. */
  of(sequence: number): PastLedger | undefined {
    return this.all.find(({ cut }) => sequence <= cut.sequence);
  }

  /** Whether another node is sending a ledger. */
  get isFetching(): boolean {
    return this.copy !== undefined;
  }

  /** The newest comes first, because an older one is more likely to be lost everywhere. */
  private get wanted(): PastLedger | undefined {
    return this.all.findLast(({ archive }) => archive === undefined);
  }

  tick(): void {
    const { engine, monotonicMs } = this.ports;
    if (this.wanted === undefined || monotonicMs() - this.asked.atMs < ANSWER_MS) return;
    const peers = [...engine.validators.keys()]
      .filter((peer) => engine.isConnected(peer) && engine.features.knows(peer, CONTINUITY_LEVEL))
      .toSorted((a, b) => a - b);
    const next = peers.find((peer) => peer > this.asked.peer) ?? peers[0];
    if (next !== undefined) this.ask(next);
  }

  receive(peer: ReplicaId, bytes: Uint8Array): void {
    try {
      const reader = new ByteReader(bytes);
      const [clusterId, from] = [readDigest(reader), reader.varint()];
      const past = this.all.find(({ genesis }) => genesis.clusterId === clusterId);
      if (past === undefined) return;
      if (reader.remaining === 0) this.answer(peer, past, from);
      else if (past === this.wanted && from === this.nextBatch) this.take(peer, past, reader);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
    }
  }

  close(): void {
    for (const store of this.stores.values()) store.close();
  }

  private get nextBatch(): number {
    return (this.copy?.end.batch ?? 0) + 1;
  }

  private ask(peer: ReplicaId): void {
    const { wanted } = this;
    if (wanted === undefined) return;
    this.asked = { peer, atMs: this.ports.monotonicMs() };
    this.send(peer, messageAbout(wanted, this.nextBatch));
  }

  private answer(peer: ReplicaId, past: PastLedger, from: number): void {
    const message = messageAbout(past, from);
    const empty = message.length;
    for (let i = 0; i < limits.maxBatchesAhead && message.length < limits.maxBatchBytes; i++) {
      const kept = from + i <= past.cut.batch ? past.archive?.find(from + i) : undefined;
      if (kept === undefined) break;
      message.blob(encodeLoggedBatch(kept));
    }
    if (message.length > empty) this.send(peer, message);
  }

  private take(peer: ReplicaId, past: PastLedger, batches: ByteReader): void {
    const { genesis, cut } = past;
    try {
      const copy = (this.copy ??= new LedgerCopy(genesis, this.emptied(past)));
      while (batches.remaining > 0 && copy.end.batch < cut.batch) copy.add(decodeLoggedBatch(batches.blob()));
      if (copy.end.batch === cut.batch) {
        copy.finish(cut);
        serve(past, this.open(past), copy.sets);
        this.copy = undefined;
        this.ports.log.info({ ledger: genesis.clusterId }, `this node now has the entries up to ${cut.sequence}`);
      }
      this.ask(peer);
    } catch (error) {
      // A full disk or a lying peer must not stop the node. The next tick starts again with another peer.
      this.copy = undefined;
      const why = messageOf(error);
      if (why !== this.lastFailure) this.ports.log.warn({ peer }, `cannot copy the earlier ledger: ${why}`);
      this.lastFailure = why;
    }
  }

  private send(peer: ReplicaId, message: ByteWriter): void {
    this.ports.engine.send(peer, { type: "pastLedger", payload: message.written() });
    this.ports.engine.wakeComponents();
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
    removeDatabase(ledgerPath(this.directory, past.genesis.clusterId));
    return this.open(past);
  }
}

function serve(past: PastLedger, store: SqliteLedger, sets: readonly ValidatorSet[]): void {
  past.texts = new LedgerTexts(past.genesis.nodes, sets);
  past.archive = new Archive(sha256, store, () => sets);
}

/** Saves the state at the cut, so that only the first start executes the ledger again. */
function setsOf({ genesis, cut }: PastLedger, store: SqliteLedger): readonly ValidatorSet[] {
  const ledger = new Ledger({ sha256, founders: genesis, program: appendProgram, onExecuted: () => {} });
  replayStored(ledger, store, cut.batch);
  try {
    if (store.stateUpTo(cut.batch)?.batches !== cut.batch) store.saveState(cut.batch, ledger.save());
  } catch (error) {
    if (!(error instanceof Error && isNoRoom(error))) throw error;
  }
  if (ledger.isEnded) ledger.handOver();
  return ledger.sets;
}

function messageAbout({ genesis }: PastLedger, batch: number): ByteWriter {
  const writer = new ByteWriter();
  writeDigest(writer, genesis.clusterId);
  writer.varint(batch);
  return writer;
}
