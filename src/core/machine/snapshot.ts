import { encodeHead, type SnapshotFormat } from "../kernel/block-restoration.ts";
import { type ByteReader, demand } from "../kernel/bytes.ts";
import { type BlockReader, BlockWriter, type Frozen, type Pieces } from "../kernel/snapshot-blocks.ts";
import type { Steps } from "../kernel/steps.ts";
import { IngressRecord } from "./deduplication.ts";
import type { IngressOf, MachineState, MachineTypes, ResultOf } from "./state.ts";
import { isServed } from "../kernel/feature-level.ts";
import { assert } from "../kernel/assert.ts";

/**
 * A subsystem's part of the snapshot format. The sections are, in order:
 *
 * 1. magic and format number
 * 2. applied index, lease time, undecodable count and feature level
 * 3. the subsystem's counters
 * 4. the state hash
 * 5. the runs of the proposing nodes (ingresses) with their stored results
 * 6. the subsystem's tables
 *
 * A snapshot holds the whole state except the limits. Tables must be written in an order that depends only on their
 * contents, so that replicas write the same bytes whether or not they were restored. Readers throw `DecodeError`.
 */
export interface SnapshotCodec<T extends MachineTypes, State> {
  readonly format: SnapshotFormat;
  /** The format number to write, if that is not always the newest. */
  formatOf?(state: State): number;
  writeCounters(out: BlockWriter, state: State): void;
  readCounters(input: BlockReader, state: State): void;
  readNodeId(bytes: ByteReader): string;
  writeResult(out: BlockWriter, result: ResultOf<T>): Pieces;
  readResult(input: BlockReader): Steps<ResultOf<T>>;
  /** @param ingresses in snapshot order, so that tables can refer to them by index */
  writeTables(out: BlockWriter, state: State, ingresses: readonly IngressOf<T>[]): Pieces<Uint8Array | T["page"]>;
  /**
   * Captures the tables that can be written while later entries are applied. In the snapshot they follow the tables of
   * `writeTables`.
   */
  freezeTables?(state: State): Frozen<Uint8Array | T["page"]> | undefined;
  readTables(input: BlockReader, state: State, ingresses: readonly IngressOf<T>[]): Steps;
}

/** More than any real counter reaches, and low enough that incrementing it stays exact. */
const MAX_COUNTER = 2 ** 52;

/**
 * A snapshot in two parts. The caller must consume `live` before applying another entry. It consumes `frozen`
 * afterwards, and may apply entries meanwhile.
 */
export function snapshotParts<T extends MachineTypes, State extends MachineState<T>>(
  codec: SnapshotCodec<T, State>,
  state: State,
): Record<"live" | "frozen", Pieces<Uint8Array | T["page"]>> {
  assert(isServed(state.featureLevel), "a state below the base level is never written");
  const out = new BlockWriter();
  const writeFrozen = codec.freezeTables?.(state);
  function* frozen(): Pieces<Uint8Array | T["page"]> {
    if (writeFrozen !== undefined) yield* writeFrozen(out);
    yield out.take();
  }
  return { live: writeLive(codec, state, out), frozen: frozen() };
}

export function* writeSnapshot<T extends MachineTypes, State extends MachineState<T>>(
  codec: SnapshotCodec<T, State>,
  state: State,
): Pieces<Uint8Array | T["page"]> {
  const { live, frozen } = snapshotParts(codec, state);
  yield* live;
  yield* frozen;
}

function* writeLive<T extends MachineTypes, State extends MachineState<T>>(
  codec: SnapshotCodec<T, State>,
  state: State,
  out: BlockWriter,
): Pieces<Uint8Array | T["page"]> {
  yield encodeHead({ ...codec.format, format: codec.formatOf?.(state) ?? codec.format.format });
  out.bytes.varint(state.appliedIndex);
  out.bytes.varint(state.nowMs);
  out.bytes.varint(state.undecodable);
  out.bytes.varint(state.featureLevel);
  codec.writeCounters(out, state);
  for (const lane of state.transitions.lanes) out.bytes.u32(lane);
  const ingresses = yield* writeIngresses(codec, out, state);
  yield* codec.writeTables(out, state, ingresses);
}

/** Reads everything after the magic and format number into an empty state. */
export function* readSnapshot<T extends MachineTypes, State extends MachineState<T>>(
  codec: SnapshotCodec<T, State>,
  input: BlockReader,
  state: State,
): Steps {
  yield;
  const { bytes } = input;
  state.appliedIndex = readCounter(bytes);
  state.nowMs = readCounter(bytes);
  state.undecodable = readCounter(bytes);
  const featureLevel = readCounter(bytes);
  demand(featureLevel >= state.featureLevel, "the feature level is below the initial level");
  state.featureLevel = featureLevel;
  codec.readCounters(input, state);
  const lanes = [bytes.u32(), bytes.u32()] as const;
  const ingresses = yield* readIngresses(codec, input, state);
  yield* codec.readTables(input, state, ingresses);
  // Restore the state hash last, because rebuilding the tables changes it too.
  state.transitions.resume(lanes);
}

export function readCounter(bytes: ByteReader): number {
  const count = bytes.varint();
  demand(count <= MAX_COUNTER, "a counter is too large");
  return count;
}

/**
 * Writes the ingresses (the runs of each node), sorted by node name. Each node's active ingress comes first, then its
 * retired ones, oldest first.
 */
function* writeIngresses<T extends MachineTypes>(
  codec: SnapshotCodec<T, never>,
  out: BlockWriter,
  { ingresses }: MachineState<T>,
): Generator<Uint8Array, IngressOf<T>[]> {
  const all: IngressOf<T>[] = [];
  const nodes = [...ingresses.values()].sort((a, b) => (a.active.node < b.active.node ? -1 : 1));
  out.bytes.varint(nodes.length);
  for (const { active, retired } of nodes) {
    if (out.isFull) yield out.take();
    out.bytes.string(active.node);
    out.bytes.varint(retired.length);
    for (const ingress of [active, ...retired]) {
      if (out.isFull) yield out.take();
      out.bytes.varint(ingress.id);
      yield* writeWindow(codec, out, ingress);
      all.push(ingress);
    }
  }
  return all;
}

function* readIngresses<T extends MachineTypes>(
  codec: SnapshotCodec<T, never>,
  input: BlockReader,
  { ingresses, limits }: MachineState<T>,
): Steps<IngressOf<T>[]> {
  const all: IngressOf<T>[] = [];
  const nodes = input.bytes.varint();
  demand(nodes <= limits.maxIngressNodes, "too many nodes");
  for (let i = 0; i < nodes; i++) {
    if (input.isEmpty) yield;
    const node = codec.readNodeId(input.bytes);
    const retiredCount = input.bytes.varint();
    demand(retiredCount <= limits.maxRetiredIngresses, "too many retired ingresses");
    demand(ingresses.active(node) === undefined, "duplicate node");
    const first = all.length;
    for (let k = 0; k <= retiredCount; k++) {
      if (input.isEmpty) yield;
      const ingress: IngressOf<T> = new IngressRecord(input.bytes.varint(), node);
      yield* readWindow(codec, input, ingress);
      all.push(ingress);
    }
    const [active, ...retired] = all.slice(first);
    demand(active !== undefined && ingresses.find(active.id) === undefined, "an ingress belongs to two nodes");
    ingresses.insert(active, retired);
  }
  return all;
}

function* writeWindow<T extends MachineTypes>(
  codec: SnapshotCodec<T, never>,
  out: BlockWriter,
  { window }: IngressOf<T>,
): Pieces {
  const results = [...window.entries()].sort(([a], [b]) => a - b);
  out.bytes.varint(window.floor);
  out.bytes.varint(results.length);
  for (const [sequence, result] of results) {
    if (out.isFull) yield out.take();
    out.bytes.varint(sequence);
    yield* codec.writeResult(out, result);
  }
}

function* readWindow<T extends MachineTypes>(
  codec: SnapshotCodec<T, never>,
  input: BlockReader,
  { window }: IngressOf<T>,
): Steps {
  window.raiseFloor(input.bytes.varint());
  const count = input.bytes.varint();
  let last = window.floor - 1;
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const sequence = input.bytes.varint();
    demand(sequence > last, "a window's results are out of order or below its floor");
    last = sequence;
    window.record(sequence, yield* codec.readResult(input));
  }
}
