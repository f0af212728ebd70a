/*
 * A shard is one Raft group whose state machine (`../shard`) hosts several *tenants*: message queues, jobs, topics and
 * stores. They share the shard's log, clock, pages and state hash, so one entry can change several of them atomically.
 *
 * The shard knows a tenant only through {@link Tenant}. Each tenant's folder has a `tenant.ts` that implements it, and
 * `../shard/tenants.ts` lists them.
 */
import type { BlockReader, Frozen } from "../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import type { Command } from "../machine/commands.ts";
import type { AdmittedOperation } from "../machine/types.ts";
import type { Variant } from "../machine/variants.ts";
import type { RowStore } from "../rows/row-store.ts";
import type { ShardRefusal } from "./results.ts";
import type { Transitions } from "./transitions.ts";

/** A tenant's view of its shard. `Tables` names the state of the tenants that it uses, as `{ jobs: JobTable }` does. */
export interface Shard<Tables> {
  readonly tables: Tables;
  /** The lease time of the entry that is being applied. */
  readonly nowMs: number;
  readonly featureLevel: number;
  readonly transitions: Transitions;
}

/** What a tenant's commands execute on. */
export interface TenantContext<State extends object> {
  state: State;
  operation: AdmittedOperation<object>;
  result: ShardRefusal;
}

/** Unlike a `Command`, this also fits a shard that has more than `Host`. */
interface TenantCommand<Host extends object> extends Omit<Command<TenantContext<object>>, "execute"> {
  readonly execute: (shard: Host, command: never, operation: TenantContext<Host>["operation"]) => object | undefined;
}

/** A command, result, query or answer. The shard hands each to the tenant that declares its type. */
export interface Typed {
  readonly type: string;
}

/** Every method must be deterministic. The codes of each kind of variant must be unique among all tenants. */
export interface Tenant<Host extends object> {
  /** The feature level below which the shard's snapshots lack this tenant. */
  readonly since: number;
  readonly commands: readonly TenantCommand<Host>[];
  /** The results of the commands, without those of `results.ts`. */
  readonly results: readonly Variant[];
  /** The short forms of results: see {@link shorten}. */
  readonly keptResults: readonly Variant[];
  readonly queries: readonly Variant[];
  readonly answers: readonly Variant[];

  /** Creates the tenant's empty state. It must not use the shard yet. */
  open(shard: never): object;

  // Queries

  /** Answers as of the last applied entry. @param nowMs the latest known lease time */
  answer(shard: Host, query: Typed, nowMs: number): Typed;
  /** The feature level that the query's content needs, if that can exceed the level of its variant. */
  levelOfQuery?(query: Typed): number;

  // Commands and their retries (rule Q1)

  /** Whether the command may use reserved capacity (rule R9), or undefined if its declaration decides. */
  usesReserve?(command: Typed): boolean | undefined;
  /** A hash that tells whether a retry is the same request, or undefined for the usual one: see `shapeOf`. */
  shapeOf?(command: Typed): number | undefined;
  /** Adds a result's fields to the state hash, because replicas must also agree on their replies (rule R8). */
  noteResult(notes: Transitions, result: Typed): void;
  /**
   * What the shard remembers of a result for a retry. A result can hold a megabyte and is remembered for ten minutes,
   * so keep only what {@link rebuild} cannot derive from the retry's command and from the state.
   */
  shorten?(command: Typed, result: Typed): Typed;
  rebuild?(shard: Host, command: Typed, kept: Typed): Typed;
  /** How many results a remembered one counts as, so that `maxRequestResults` bounds memory. The default is 1. */
  weightOf?(kept: Typed): number;

  // The steps of a log entry

  /** @param term the entry's Raft term */
  beforeEntry?(shard: Host, term: number): void;
  /** Runs last for every entry. It may still answer operations. */
  afterEntry?(shard: Host): void;
  /** Converts the state after the feature level has risen. */
  afterUpgrade?(shard: Host, previousLevel: number): void;
  /** Reports and forgets the names whose change in the last entry may end a node's wait. */
  takeChanges(shard: Host, report: ((name: string) => void) | undefined): void;
  queueDeleted?(shard: Host, queue: string): void;

  // Time

  /** The lease time at which {@link expire} has work. */
  nextDeadlineMs?(shard: Host): number | undefined;
  /** Runs in every `time` entry. */
  expire?(shard: Host): void;
  /** Whether the state depends on the passing of lease time even without a deadline. */
  countsTime?(shard: Host): boolean;
  /** The leader has told the shard the wall time. */
  clockSet?(shard: Host, wallMs: number): void;

  // Snapshots and restores

  /** The records that a snapshot writes while no entry can be applied: see `StateMachine.records`. */
  liveRecords?(shard: Host): number;
  /** The rows that {@link freeze} captures. */
  rows?(shard: Host): RowStore;
  /** Captures the state copy-on-write. The tenants' parts end the snapshot, in the order of their list. */
  freeze?(shard: Host): Frozen<SnapshotPiece>;
  read?(shard: Host, input: BlockReader): Steps;
  /** Every number that the tenant issues later, such as a message's or an event's, is larger. */
  lastNumber?(shard: Host): number;
  /** Makes the tenant's numbers continue above `number`, when a new cluster takes over the state. */
  skipNumbersTo(shard: Host, number: number): void;
}
