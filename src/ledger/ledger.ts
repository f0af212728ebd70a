import { ByteReader, ByteWriter, demand } from "../kernel/bytes.ts";
import type { Digest, Sha256 } from "../kernel/digest.ts";
import { merkleRoot } from "../kernel/merkle.ts";
import type { Application } from "../pbft/options.ts";
import type { Batch, Bundle, Client, ReplicaId, PbftRequest } from "../pbft/types.ts";
import { type ClientBounds, Clients, type Refusal } from "./clients.ts";
import { batchLeaf, type BatchSummary, type LedgerEntry, resultLeaf } from "./entries.ts";
import { HistoryTree } from "./history-tree.ts";

/** The context in which an entry is applied. It is the same on all replicas. */
export interface EntryFacts {
  readonly sequence: number;
  /** The batch's time, from the primary's wall clock. Never decreases. */
  readonly timeMs: number;
  readonly client: Client;
  /** The node that received the request. */
  readonly node: ReplicaId;
}

/** The deterministic state machine to which entries are applied. */
export interface LedgerProgram {
  /** Must not throw on any input. The result is certified with the entry (rule P7). */
  apply(operation: Uint8Array, facts: EntryFacts): Uint8Array;
  /** Absent for a stateless program. */
  readonly state?: {
    save(): Uint8Array;
    /** @throws {DecodeError} */
    restore(bytes: Uint8Array): void;
  };
}

/** The outcome of one request in a bundle. */
export type RequestResult =
  | { readonly type: "executed"; readonly sequence: number }
  /** A duplicate of the entry `sequence`. */
  | { readonly type: "repeated"; readonly sequence: number }
  | { readonly type: "refused"; readonly reason: Refusal };

export interface BundleExecution {
  readonly node: ReplicaId;
  readonly number: number;
  readonly ends: readonly RequestResult[];
}

export interface BatchExecution extends BatchSummary {
  readonly body: Batch;
  readonly timeMs: number;
  readonly results: readonly LedgerEntry[];
  /** Excludes bundles that were skipped as out of order. */
  readonly bundles: readonly BundleExecution[];
  /** The batch's inclusion path in the history that ends with it. */
  readonly historyPath: readonly Uint8Array[];
}

export interface LedgerOptions {
  readonly sha256: Sha256;
  readonly nodes: number;
  readonly program: LedgerProgram;
  /** Called for each batch, in order. */
  readonly onExecuted: (execution: BatchExecution) => void;
  /** Defaults to `limits`. */
  readonly bounds?: ClientBounds;
}

/** Format version of {@link Ledger.save}. */
const STATE_FORMAT = 1;

/**
 * The state machine that PBFT replicates. It deduplicates the requests of each committed batch, numbers them as
 * entries, applies the {@link LedgerProgram} and extends the history tree. It stores no entries: the host receives them
 * through `onExecuted`.
 */
export class Ledger implements Application {
  private readonly clients: Clients;
  private readonly history: HistoryTree;
  private readonly lastBundles: number[];
  private lastSequence = 0;
  private lastTimeMs = 0;

  constructor(private readonly options: LedgerOptions) {
    this.clients = new Clients(options.nodes, options.bounds);
    this.history = new HistoryTree(options.sha256);
    this.lastBundles = Array.from({ length: options.nodes }, () => 0);
  }

  get executed(): number {
    return this.history.size;
  }

  /** Serializes all state that later batches depend on. */
  save(): Uint8Array {
    const writer = new ByteWriter(64 * 1024);
    writer.varint(STATE_FORMAT);
    writer.varint(this.lastSequence);
    writer.varint(this.lastTimeMs);
    writer.varint(this.lastBundles.length);
    for (const number of this.lastBundles) writer.varint(number);
    this.history.write(writer);
    this.clients.write(writer);
    writer.blob(this.options.program.state?.save() ?? new Uint8Array(0));
    return writer.written();
  }

  /** Restores into a ledger that has executed nothing. @throws {DecodeError} if the input is malformed */
  restore(saved: Uint8Array): void {
    const reader = new ByteReader(saved);
    demand(reader.varint() === STATE_FORMAT, "unsupported ledger state format");
    this.lastSequence = reader.varint();
    this.lastTimeMs = reader.varint();
    demand(reader.varint() === this.lastBundles.length, "the saved state has a different number of validators");
    for (let node = 0; node < this.lastBundles.length; node++) this.lastBundles[node] = reader.varint();
    this.history.read(reader);
    this.clients.read(reader);
    const state = reader.blob();
    reader.finish();
    this.options.program.state?.restore(state);
  }

  /** Number of entries so far. */
  get sequence(): number {
    return this.lastSequence;
  }

  lastBundle(node: ReplicaId): number {
    return this.lastBundles[node] ?? 0;
  }

  execute(body: Batch): { readonly resultRoot: Digest; readonly chainHash: Digest } {
    const { sha256, onExecuted } = this.options;
    const { header, bundles, digest } = body;
    this.lastTimeMs = Math.max(this.lastTimeMs, header.timeMs);
    const firstSequence = this.lastSequence + 1;
    const results: LedgerEntry[] = [];
    const leaves: Uint8Array[] = [];
    const executed: BundleExecution[] = [];
    for (const [place, bundle] of bundles.entries()) {
      const { replica: node, number } = bundle;
      // A faulty primary can reorder or duplicate bundles. A bundle that is skipped as too early is proposed again.
      if (number !== this.lastBundle(node) + 1) continue;
      this.lastBundles[node] = number;
      const ends = bundle.requests.map((request, i) => this.executeRequest(bundle, request, place, i, results, leaves));
      executed.push({ node, number, ends });
    }
    const resultRoot = merkleRoot(sha256, leaves).toHex();
    const summary = { batch: this.executed + 1, digest, resultRoot, firstSequence, entries: results.length };
    const historyPath = this.history.append(batchLeaf(sha256, summary));
    onExecuted({ ...summary, body, timeMs: this.lastTimeMs, results, bundles: executed, historyPath });
    return { resultRoot, chainHash: this.history.root.toHex() };
  }

  private executeRequest(
    { replica: node, leaves: requests }: Bundle,
    request: PbftRequest,
    bundle: number,
    place: number,
    results: LedgerEntry[],
    leaves: Uint8Array[],
  ): RequestResult {
    const { sha256, program } = this.options;
    const { client, timestamp, operation } = request;
    const leaf = requests[place] as Uint8Array;
    const known = this.clients.lookUp(node, client, timestamp, leaf);
    if (typeof known === "string") return { type: "refused", reason: known };
    if (known !== undefined) return { type: "repeated", sequence: known.sequence };
    const sequence = ++this.lastSequence;
    this.clients.remember(node, client, { timestamp, sequence, leaf });
    const result = program.apply(operation, { sequence, timeMs: this.lastTimeMs, client, node });
    results.push({ sequence, bundle, request: place, result });
    leaves.push(resultLeaf(sha256, sequence, leaf, result));
    return { type: "executed", sequence };
  }
}
