import { assert } from "../kernel/assert.ts";
import { BlockRestoration } from "../kernel/block-restoration.ts";
import { DecodeError, unlessMalformed } from "../kernel/bytes.ts";
import {
  capability,
  decodeFeatureLevel,
  supports,
  FEATURE_LEVEL,
  isServed,
  BASE_LEVEL,
} from "../kernel/feature-level.ts";
import { hashText } from "../kernel/hash-table.ts";
import { unreserved } from "../kernel/limits.ts";
import type { BlockReader } from "../kernel/snapshot-blocks.ts";
import { IngressRecord } from "./deduplication.ts";
import { readSnapshot, type SnapshotCodec, writeSnapshot } from "./snapshot.ts";
import { discard, type Emit, type IngressOf, type MachineState, type MachineTypes, type ResultOf } from "./state.ts";
import {
  type AdmittedOperation,
  CANCELLED,
  type CommandTraits,
  type CommonCommand,
  type Envelope,
  isCommon,
  isReserved,
  limitReached,
  type MachineEntry,
  type OperationId,
  type Refusal,
  STALE_OPERATION,
} from "./types.ts";

/** What a subsystem supplies to {@link ReplicatedMachine}. Every function must be deterministic. */
export interface MachineRules<T extends MachineTypes, State extends MachineState<T>> {
  /** The version of the state hash. Only hashes of the same formula can be compared. */
  readonly hashFormula: number;
  /** The subsystem's hash codes for the changes that the machine makes itself. */
  readonly changes: Readonly<
    Record<"entry" | "undecodable" | "featureLevel" | "ingress" | "operation" | "cancelled", T["change"]>
  >;
  readonly snapshot: SnapshotCodec<T, State>;

  readonly traits: CommandTraits<T["command"]>;
  /**
   * Whether the command only renews something in this state. It may then use reserved capacity, even if its type is not
   * `reserved`.
   */
  isRenewal?(state: State, command: T["command"]): boolean;
  /** @throws {DecodeError} */
  decode(this: void, payload: Uint8Array, featureLevel: number): Envelope<T["command"] | CommonCommand>;
  /** @returns the result, or undefined after suspending the operation */
  execute(state: State, operation: AdmittedOperation<T["claim"]>, command: T["command"]): ResultOf<T> | undefined;

  /** A hash that is equal for a request and its retries. */
  fingerprint(command: T["command"]): number;
  /** Claims an unused idempotency key for a command that is about to execute. */
  claimKey(state: State, key: string, fingerprint: number, command: T["command"]): T["claim"];
  /** Finishes or suspends a retry of the request that claimed `key`, without executing it again. */
  retry(state: State, operation: AdmittedOperation<never>, key: T["key"], command: T["command"]): void;

  /** Answers a waiting operation with {@link CANCELLED}. */
  cancelWait(state: State, wait: T["wait"], operation: OperationId): void;
  /** Whether an operation that is not in `IngressRecord.granted` was answered with another operation's grant. */
  sharesGrant?(state: State, operation: OperationId): boolean;
  /** Takes back what a cancelled operation obtained. */
  revokeGrant(state: State, ingress: IngressOf<T>, sequence: number): void;
  /** Answers all waiting operations of a node's previous run (`ingress`), before a new run replaces it. */
  retire(state: State, ingress: IngressOf<T>): void;

  /**
   * Handles an item whose deadline has passed.
   *
   * @param budget the number of expiries left for this entry
   * @returns the number of expiries performed, at least 1
   */
  expire(state: State, item: T["timed"], budget: number): number;
  /** Runs after a `time` entry has expired the items that were due. */
  afterExpiry?(state: State): void;
  /** Converts the state after the feature level has risen. */
  afterUpgrade?(state: State, previousLevel: number): void;
  /** Runs last for every entry. It may still answer operations. */
  afterEntry(state: State): void;
}

/** The codes enter the state hash. */
const KIND_CODES: Readonly<Record<MachineEntry["kind"], number>> = {
  noop: 0,
  command: 1,
  time: 2,
  configuration: 3,
  feature: 4,
  roster: 5,
  point: 6,
};

/**
 * The deterministic state machine under locks and queues. The engine feeds it committed log entries; the same entries
 * produce the same state, outcomes and snapshot bytes on every replica (rule R7). Its only clock is the lease time in
 * the entries.
 *
 * The machine ensures that each request executes at most once (rule Q1), and leaves the meaning of the request to
 * {@link MachineRules}. A command passes three checks:
 *
 * 1. Its ingress must be registered. A restarted node registers a new ingress, which retires the old one.
 * 2. Its sequence must be new to that ingress's window. This catches a node that proposes it again, for example after
 *    a leader change.
 * 3. Its idempotency key, if any, must be unused. This catches a client that retries, possibly through another node.
 *
 * An operation that executes is then either *finished* or *waiting*. Only a later entry ends a wait: a command that
 * satisfies or cancels it, a time entry, or the retirement of its ingress (rule L7).
 */
export abstract class ReplicatedMachine<T extends MachineTypes, State extends MachineState<T>> {
  /** Whether an entry of an earlier release could not be decoded. The state may then lack confirmed data. */
  hasUnreadableEntry = false;

  protected constructor(
    private readonly rules: MachineRules<T, State>,
    protected state: State,
  ) {}

  /** Applies the next entry, and emits outcomes in the order in which they take effect. */
  apply(entry: MachineEntry, emit: Emit<T>): void {
    const { state, rules } = this;
    assert(entry.index > state.appliedIndex, "entries must be applied in order, each once");
    state.appliedIndex = entry.index;
    state.nowMs = Math.max(state.nowMs, entry.leaseTimeMs);
    state.emit = emit;
    state.transitions.note(rules.changes.entry, entry.index, entry.leaseTimeMs, KIND_CODES[entry.kind]);
    if (entry.kind === "time" && entry.payload.length > 0) this.applyWallTime?.(entry.payload);
    if (entry.kind === "command") this.applyCommand(entry.payload);
    else if (entry.kind === "time") this.expireDue();
    else if (entry.kind === "feature") this.raiseFeatureLevel(this.tryDecode(entry.payload, decodeFeatureLevel));
    else if (entry.kind === "roster") this.applyRoster?.(entry.payload);
    rules.afterEntry(state);
    state.emit = discard;
  }

  /**
   * Converts the state of an earlier release, when a new cluster takes it over. The change is not logged, so every
   * replica must start from the next snapshot.
   */
  raiseToBaseLevel(): void {
    this.raiseFeatureLevel(BASE_LEVEL);
  }

  get appliedIndex(): number {
    return this.state.appliedIndex;
  }

  /** The largest lease time in any applied entry. */
  get leaseTimeMs(): number {
    return this.state.nowMs;
  }

  get featureLevel(): number {
    return this.state.featureLevel;
  }

  /** The number of entries that could not be decoded. */
  get undecodable(): number {
    return this.state.undecodable;
  }

  /** The earliest lease time at which a time entry would expire something. */
  nextDeadlineMs(): number | undefined {
    return this.state.deadlines.earliestMs;
  }

  /** A cheap hash of all changes so far, in 0…2⁵³−1. Once it differs between replicas, it stays different (rule R8). */
  stateHash(): number {
    return this.state.transitions.hash;
  }

  /**
   * The number of changes that have entered the state hash: see `StateMachine.changes`. Restoring a snapshot resets the
   * count.
   */
  get changes(): number {
    return this.state.transitions.count;
  }

  get stateHashFormula(): number {
    return this.rules.hashFormula;
  }

  /** A digest for comparing replicas at the same index. It reads the whole state. */
  abstract digest(): string;

  /** The whole state, as pages and pieces of at most `maxSnapshotChunkBytes`. Do not apply entries while iterating.
   * The state must have reached the base level. */
  snapshot(): Iterable<Uint8Array | T["page"]> {
    return writeSnapshot(this.rules.snapshot, this.state);
  }

  /** Starts to read a snapshot into the empty state `next`, which replaces the current one only when it is complete. */
  protected restoreInto(next: State, onRestored: (previous: State) => void): BlockRestoration {
    const codec = this.rules.snapshot;
    const read = (input: BlockReader) => readSnapshot(codec, input, next);
    return new BlockRestoration(codec.format, read, () => {
      const previous = this.state;
      this.state = next;
      onRestored(previous);
    });
  }

  /**
   * Only the control group implements these two methods: only its log has roster entries, and time entries with a
   * payload.
   */
  protected applyRoster?(payload: Uint8Array): void;
  protected applyWallTime?(payload: Uint8Array): void;

  /**
   * Counts and skips an undecodable payload. Throwing would stop every replica at the same entry (rule R7). Below the
   * base level, it may instead be a format that this release has lost: see {@link hasUnreadableEntry}.
   */
  protected tryDecode<Value>(
    payload: Uint8Array,
    decode: (payload: Uint8Array, featureLevel: number) => Value,
  ): Value | undefined {
    const { state } = this;
    try {
      return decode(payload, state.featureLevel);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      // The release that wrote the log skipped a command of a later level too.
      if (!isServed(state.featureLevel))
        this.hasUnreadableEntry ||= unlessMalformed(() => decode(payload, FEATURE_LEVEL)) === undefined;
      state.undecodable += 1;
      state.transitions.note(this.rules.changes.undecodable, payload.length);
      return undefined;
    }
  }

  /** Checks a command's ingress and sequence, and executes it if it is new. */
  private applyCommand(payload: Uint8Array): void {
    const { state, rules } = this;
    const envelope = this.tryDecode(payload, rules.decode);
    if (envelope === undefined) return;
    const { ingress: id, sequence, floor, command } = envelope;
    if (isCommon(command) && command.type === "registerIngress") {
      const refusal = this.register(envelope, command.node);
      if (refusal !== undefined) return state.reply(envelope, refusal);
    }
    const ingress = state.ingresses.find(id);
    if (ingress === undefined) return state.reply(envelope, STALE_OPERATION);

    const { window } = ingress;
    state.transitions.note(rules.changes.operation, id, sequence, floor);
    window.raiseFloor(floor);
    // Check for a waiting operation first, because its sequence may already be below the window's floor.
    if (ingress.waiting.has(sequence)) return state.reply(envelope, undefined);
    const width = this.quotaOf(state.limits.maxOperationWindow, sequence - floor, command);
    switch (window.classify(sequence, floor, width)) {
      case "new":
        return this.execute(envelope);
      case "seen":
        return state.reply(envelope, window.result(sequence));
      case "stale":
        return state.reply(envelope, STALE_OPERATION);
      case "beyond":
        return state.reply(envelope, limitReached("maxOperationWindow"));
    }
  }

  private execute({ ingress, sequence, idempotencyKey, command }: Envelope<T["command"] | CommonCommand>): void {
    const { state, rules } = this;
    const keyless = { ingress, sequence, key: undefined };
    if (isCommon(command)) {
      if (command.type === "registerIngress") return state.finish(keyless, { type: "registered" });
      this.cancel(command);
      return state.finish(keyless, { type: "cancelled" });
    }
    const isKeyed = idempotencyKey !== undefined && rules.traits[command.type as T["command"]["type"]].keyed;
    const operation = isKeyed ? this.admitByKey(keyless, idempotencyKey, command) : keyless;
    if (operation === undefined) return;
    const result = rules.execute(state, operation, command);
    if (result !== undefined) state.finish(operation, result);
  }

  /** @returns the operation with its claim on the key, or undefined if it was refused or handled as a retry */
  private admitByKey(
    keyless: AdmittedOperation<never>,
    key: string,
    command: T["command"],
  ): AdmittedOperation<T["claim"]> | undefined {
    const { state, rules } = this;
    const fingerprint = rules.fingerprint(command);
    const known = state.keys.find(key);
    if (known === undefined) {
      const limit = this.limitOnKeys(command);
      if (limit === undefined) return { ...keyless, key: rules.claimKey(state, key, fingerprint, command) };
      state.finish(keyless, limitReached(limit));
    } else if (known.fingerprint === fingerprint) rules.retry(state, keyless, known, command);
    else state.finish(keyless, { type: "error", code: "idempotency_key_reused" });
    return undefined;
  }

  /** The limit that leaves no room for a new idempotency key of this command, if any. */
  private limitOnKeys(command: T["command"]): string | undefined {
    const { keys, limits, featureLevel } = this.state;
    if (keys.size >= this.quotaOf(limits.maxIdempotencyKeys, keys.size, command)) return "maxIdempotencyKeys";
    const isFull = keys.replyBytes >= this.quotaOf(limits.maxKeptReplyBytes, keys.replyBytes, command);
    return isFull && supports(featureLevel, capability.shortKeptReplies) ? "maxKeptReplyBytes" : undefined;
  }

  /**
   * The part of `limit` that the command may use (rule R9). The command's right to reserved capacity is checked only
   * once `used` has reached the unreserved part.
   */
  private quotaOf(limit: number, used: number, command: T["command"] | CommonCommand): number {
    const ordinary = unreserved(limit);
    if (used < ordinary) return ordinary;
    const { state, rules } = this;
    return isReserved(rules.traits, command) || rules.isRenewal?.(state, command) === true ? limit : ordinary;
  }

  /**
   * Registers a new run of a node as that node's active ingress. @returns a refusal, or undefined if it is now active
   */
  private register({ ingress: id, sequence }: OperationId, node: string): Refusal | undefined {
    const { state, rules } = this;
    const { ingresses, limits } = state;
    const known = ingresses.find(id);
    if (known !== undefined) return known.node === node ? undefined : STALE_OPERATION;
    const retired = ingresses.findRetired(node, id);
    if (retired !== undefined && retired.window.classify(sequence, sequence, limits.maxOperationWindow) !== "new") {
      return STALE_OPERATION;
    }
    const predecessor = ingresses.active(node);
    if (predecessor !== undefined) rules.retire(state, predecessor);
    else if (ingresses.nodes >= limits.maxIngressNodes) return limitReached("maxIngressNodes");
    state.transitions.note(rules.changes.ingress, id, hashText(node), predecessor?.id);
    ingresses.activate(retired ?? new IngressRecord(id, node), limits.maxRetiredIngresses);
    return undefined;
  }

  /** Cancels an operation that is waiting, was granted something, or has not arrived yet (rule L7). */
  private cancel(operation: OperationId): void {
    const { state, rules } = this;
    const ingress = state.ingresses.find(operation.ingress);
    // The operations of an unregistered ingress never execute.
    if (ingress === undefined) return;
    const { sequence } = operation;
    const wait = ingress.waiting.get(sequence);
    if (wait !== undefined) return rules.cancelWait(state, wait, operation);

    const { window } = ingress;
    const isGranted = ingress.granted.has(sequence) || rules.sharesGrant?.(state, operation) === true;
    if (!isGranted && window.classify(sequence, window.floor, state.limits.maxOperationWindow) !== "new") return;
    // Any copy of the operation that arrives later gets this result instead of executing.
    state.transitions.note(rules.changes.cancelled, ingress.id, sequence);
    window.record(sequence, CANCELLED);
    if (isGranted) rules.revokeGrant(state, ingress, sequence);
  }

  /**
   * Expires due items, earliest first (rule T2). Those beyond the budget stay due until the next time entry, so that a
   * million simultaneous deadlines do not block the loop (rule D10).
   */
  private expireDue(): void {
    const { state, rules } = this;
    let budget = state.limits.maxExpiriesPerEntry;
    while (budget > 0) {
      const item = state.deadlines.popDue(state.nowMs);
      if (item === undefined) break;
      budget -= rules.expire(state, item, budget);
    }
    rules.afterExpiry?.(state);
  }

  private raiseFeatureLevel(level: number | undefined): void {
    const { state, rules } = this;
    const previousLevel = state.featureLevel;
    if (level === undefined || level <= previousLevel) return;
    state.featureLevel = level;
    state.transitions.note(rules.changes.featureLevel, level);
    rules.afterUpgrade?.(state, previousLevel);
  }
}
