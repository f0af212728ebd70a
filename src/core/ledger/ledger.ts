import { assert } from "../kernel/assert.ts";
import { ByteReader, ByteWriter, demand } from "../kernel/bytes.ts";
import type { Digest, Sha256 } from "../kernel/digest.ts";
import { merkleRoot } from "../pbft/merkle.ts";
import { requestLeaf } from "../pbft/content.ts";
import type { Application } from "../pbft/options.ts";
import type { Batch, Bundle, Client, ReplicaId, PbftRequest } from "../pbft/types.ts";
import { type ClientBounds, Clients, type Refusal } from "./clients.ts";
import { batchLeaf, type BatchSummary, type LedgerEntry, resultLeaf } from "./entries.ts";
import { HistoryTree } from "./history-tree.ts";
import { PastIdentities } from "./past-identities.ts";
import {
  type Change,
  changeBytes,
  changeIn,
  type ChangeRefusal,
  changeResult,
  firstSet,
  type InitialValidators,
  readChange,
  refusalOfChange,
  type ValidatorSet,
} from "./validator-sets.ts";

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
  | { readonly type: "refused"; readonly reason: Refusal | ChangeRefusal }
  /** The node stopped signing before the request was ordered. The client can send the request to another validator. */
  | { readonly type: "refused"; readonly reason: "not_signing" };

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
  /** The batch's inclusion path in the history tree, as of when this batch was the tree's last leaf. */
  readonly historyPath: readonly Uint8Array[];
}

export interface LedgerOptions {
  readonly sha256: Sha256;
  readonly initialValidators: InitialValidators;
  readonly program: LedgerProgram;
  /** Called for each batch, in order. */
  readonly onExecuted: (execution: BatchExecution) => void;
  /** Defaults to `limits`. */
  readonly bounds?: ClientBounds;
}

/** Format versions of {@link Ledger.save}: 1 until the first change of validators, and 2 from then on. */
const STATE_FORMAT = 1;
const STATE_FORMAT_WITH_SETS = 2;

/**
 * The state machine that PBFT replicates. It deduplicates the requests of each committed batch, numbers them as
 * entries, applies the {@link LedgerProgram} and extends the history tree. It stores no entries: the host receives them
 * through `onExecuted`.
 */
export class Ledger implements Application {
  private readonly clients: Clients;
  private readonly history: HistoryTree;
  /** The validator sets so far. The last one is the present set. */
  readonly sets: ValidatorSet[] = [];
  /**
   * The new validator set, if the last executed batch changed the validators. The set takes over at
   * {@link Ledger.handOver}.
   */
  private next: ValidatorSet | undefined;
  /** The number of each validator's last executed bundle, by replica id. Each set numbers its bundles from 1. */
  private lastBundles: number[] = [];
  /**
   * By replica id, the node's index among all nodes that were ever validators. Deduplication uses this index because,
   * unlike a replica id, it never changes.
   */
  private places: readonly number[] = [];
  private lastSequence: number;
  private lastTimeMs = 0;

  constructor(private readonly options: LedgerOptions) {
    this.clients = new Clients(0, options.bounds);
    this.history = new HistoryTree(options.sha256);
    this.lastSequence = options.initialValidators.sequenceBefore ?? 0;
    this.enter(firstSet(options.initialValidators));
  }

  private enter(set: ValidatorSet): void {
    this.sets.push(set);
    const all = this.everValidators;
    this.clients.nodes = all.length;
    this.places = set.nodes.map((node) => all.indexOf(node));
    this.lastBundles = set.nodes.map(() => 0);
  }

  private get everValidators(): string[] {
    return [...new Set(this.sets.flatMap(({ nodes }) => nodes))];
  }

  /** Whether the request would be a duplicate of an entry of this ledger if it arrived through `node`. */
  remembers(node: string, request: PbftRequest): boolean {
    const leaf = requestLeaf(this.options.sha256, request);
    return this.clients.has(this.everValidators.indexOf(node), request.client, request.timestamp, leaf);
  }

  /** Copies the deduplication state, so that a successor of this ledger can recognize retries. */
  identities(): PastIdentities {
    return new PastIdentities(this.everValidators, this.clients.windows);
  }

  get set(): ValidatorSet {
    return this.sets.at(-1) as ValidatorSet;
  }

  get isEnded(): boolean {
    return this.next !== undefined;
  }

  /** Switches to the next validator set, which orders the following batches. */
  handOver(): void {
    assert(this.next !== undefined, "only an ended set hands over");
    this.enter(this.next);
    this.next = undefined;
  }

  get executed(): number {
    return this.history.size;
  }

  /** Serializes all state that later batches depend on. */
  save(): Uint8Array {
    const writer = new ByteWriter(64 * 1024);
    const hasChanged = this.isEnded || this.sets.length > 1;
    writer.varint(hasChanged ? STATE_FORMAT_WITH_SETS : STATE_FORMAT);
    if (hasChanged) this.writeSets(writer);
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
    const format = reader.varint();
    demand(format === STATE_FORMAT || format === STATE_FORMAT_WITH_SETS, "unsupported ledger state format");
    if (format === STATE_FORMAT_WITH_SETS) this.readSets(reader);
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

  private writeSets(writer: ByteWriter): void {
    const later = [...this.sets.slice(1), ...(this.next === undefined ? [] : [this.next])];
    writer.varint(later.length);
    for (const { number, nodes, keys, start, change, sinceMs } of later) {
      writer.blob(changeBytes({ replaces: number - 1, nodes, keys }));
      for (const value of [start, change, sinceMs]) writer.varint(value);
    }
    writer.u8(Number(this.isEnded));
  }

  private readSets(reader: ByteReader): void {
    for (let left = reader.varint(); left > 0; left--) {
      if (this.isEnded) this.handOver();
      const change = readChange(reader.blob());
      demand(change?.replaces === this.set.number, "a saved validator set is malformed");
      this.choose(change, reader.varint(), reader.varint(), reader.varint());
    }
    demand(this.isEnded, "the saved state lists no validator set");
    if (reader.u8() === 0) this.handOver();
  }

  private choose({ replaces, nodes, keys }: Change, start: number, change: number, sinceMs: number): void {
    this.next = { number: replaces + 1, nodes, keys, start, change, sinceMs };
  }

  /** The sequence number of the last entry. */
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
      const ends = bundle.requests.map((request, i) => this.executeRequest(body, request, place, i, results, leaves));
      executed.push({ node, number, ends });
    }
    const resultRoot = merkleRoot(sha256, leaves).toHex();
    const summary = { batch: this.executed + 1, digest, resultRoot, firstSequence, entries: results.length };
    const historyPath = this.history.append(batchLeaf(sha256, summary));
    onExecuted({ ...summary, body, timeMs: this.lastTimeMs, results, bundles: executed, historyPath });
    return { resultRoot, chainHash: this.history.root.toHex() };
  }

  private executeRequest(
    { header, bundles }: Batch,
    request: PbftRequest,
    bundle: number,
    place: number,
    results: LedgerEntry[],
    leaves: Uint8Array[],
  ): RequestResult {
    const { sha256, program, initialValidators } = this.options;
    const { client, timestamp, operation } = request;
    const { replica: node, leaves: requests } = bundles[bundle] as Bundle;
    const leaf = requests[place] as Uint8Array;
    const change = changeIn(request, initialValidators.operatorKey);
    const sequence = this.lastSequence + 1;
    let result: Uint8Array;
    if (change === undefined) {
      const known = this.clients.lookUp(this.places[node] ?? node, client, timestamp, leaf);
      if (typeof known === "string") return { type: "refused", reason: known };
      if (known !== undefined) return { type: "repeated", sequence: known.sequence };
      this.clients.remember(this.places[node] ?? node, client, { timestamp, sequence, leaf });
      result = program.apply(operation, { sequence, timeMs: this.lastTimeMs, client, node });
    } else {
      const reason = this.isEnded ? "other_set" : refusalOfChange(this.sets, change);
      if (reason !== undefined) return { type: "refused", reason };
      this.choose(change, this.executed + 1, sequence, header.timeMs);
      result = changeResult(change.replaces + 1);
    }
    this.lastSequence = sequence;
    results.push({ sequence, bundle, request: place, result });
    leaves.push(resultLeaf(sha256, sequence, leaf, result));
    return { type: "executed", sequence };
  }
}
