/*
 * The state machine of a shard. docs/internals/shards.md explains sharding.
 *
 * `ReplicatedMachine` deduplicates each request. The shard then hands the command to the *tenant* that declares it:
 * the message queues (`../queue`), the jobs (`../jobs`), the topics (`../topics`) or the stores (`../stores`).
 * `tenants.ts` lists them, and `../tenant/tenant.ts` defines what a tenant provides.
 * The shard itself keeps what they share (`state.ts`): the pages,
 * the state hash, and the results by which it answers retries (`request-ids.ts`, `results.ts`).
 *
 * The queues are special in two ways. Only their commands can wait, and their state is made of objects instead of rows,
 * so they use the shard's heap of deadlines and are written in the live part of its snapshot (`snapshot.ts`).
 */

import { JobReader } from "../jobs/reader.ts";
import type { BlockRestoration } from "../kernel/block-restoration.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { isServed } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { type FrozenState, type KeptPages, type PageFile, snapshotBytes } from "../kernel/snapshot-pages.ts";
import { type MachineRules, ReplicatedMachine } from "../machine/replicated-machine.ts";
import { snapshotParts } from "../machine/snapshot.ts";
import type { Emit } from "../machine/state.ts";
import type { MachineEntry } from "../machine/types.ts";
import { cancelWait, retire, revokeGrant } from "../queue/cancel.ts";
import { expire } from "../queue/expiry.ts";
import { QueueReader } from "../queue/reader.ts";
import type { QueueState } from "../queue/state.ts";
import { pageRecords } from "../queue/tenant.ts";
import { PageCache } from "../rows/page-cache.ts";
import type { StoreTable } from "../stores/table.ts";
import { changes, SHARD_FORMULA } from "../tenant/transitions.ts";
import type { TopicTable } from "../topics/table.ts";
import { shardCommands, usesReserve } from "./commands.ts";
import { MemoryPages, PagesOverSnapshot, type PageStore } from "./page-store.ts";
import { answerQuery, decodeQuery, encodeAnswer, type ShardAnswer, type ShardQuery } from "./queries.ts";
import { forgetClient } from "./request-ids.ts";
import { rebuild } from "./results.ts";
import { shardSnapshot } from "./snapshot.ts";
import { largestQueues, type SpaceHolder } from "./space.ts";
import { type ShardLimits, ShardState, type ShardTypes } from "./state.ts";
import { type TenantName, tenantNames, tenants } from "./tenants.ts";

/**
 * This many rows count as one record in estimates of a snapshot's cost. Their data is in pages, so a snapshot writes
 * only a few numbers for each.
 */
const ROWS_PER_RECORD = 8;

const rules: MachineRules<ShardTypes, ShardState> = {
  hashFormula: SHARD_FORMULA,
  changes,
  snapshot: shardSnapshot,
  ...shardCommands,
  isRenewal: (_state, command) => usesReserve(command),
  claimKey: (_state, key, fingerprint, command) => ({ key, fingerprint, command }),
  retry: (state, operation, key, command) => state.finish(operation, rebuild(state, command, key.result)),
  cancelWait: ({ tables }, receiver) => cancelWait(tables.queues, receiver),
  revokeGrant: ({ tables }, ingress, sequence) => revokeGrant(tables.queues, ingress, sequence),
  retire: ({ tables }, ingress) => retire(tables.queues, ingress),
  expire(state, due, budget) {
    if (due.kind === "key") state.keys.remove(due);
    else if (due.kind === "client") forgetClient(state, due);
    else return expire(state.tables.queues, due, budget);
    return 1;
  },
  afterExpiry(state) {
    for (const tenant of tenants) tenant.expire?.(state);
  },
  afterUpgrade(state, previousLevel) {
    for (const tenant of tenants) tenant.afterUpgrade?.(state, previousLevel);
  },
  afterEntry(state) {
    for (const tenant of tenants) tenant.afterEntry?.(state);
  },
};

/**
 * @example
 * const machine = new ShardMachine();
 * machine.apply(entry, ({ ingress, sequence, result }) => { … });
 */
export class ShardMachine extends ReplicatedMachine<ShardTypes, ShardState> {
  /** For each tenant, in their order. */
  private readonly listeners: (((name: string) => void) | undefined)[] = tenants.map(() => undefined);
  /** The state being restored. Its pages must be released if the restore is abandoned. */
  private restoring: ShardState | undefined;

  /**
   * @param newPages creates the store for long backlogs; each state has its own
   * @param pageCache has the stores' recently used pages, and may be shared with other shards
   */
  constructor(
    private readonly bounds: ShardLimits = limits,
    private readonly newPages: () => PageStore = () => new MemoryPages(),
    private readonly pageCache: PageCache = new PageCache(),
  ) {
    super(rules, new ShardState(bounds, newPages(), pageCache));
  }

  /** Sets the function that gets, after each log entry, the names that the tenant's `takeChanges` reports. */
  onChanged(tenant: TenantName, listener: ((name: string) => void) | undefined): void {
    this.listeners[tenantNames.indexOf(tenant)] = listener;
  }

  override apply(entry: MachineEntry, emit: Emit<ShardTypes>): void {
    const { state, listeners } = this;
    const { term } = entry;
    if (term !== undefined) for (const tenant of tenants) if (state.hosts(tenant)) tenant.beforeEntry?.(state, term);
    super.apply(entry, emit);
    for (let at = 0; at < tenants.length; at++) tenants[at]?.takeChanges(state, listeners[at]);
  }

  override nextDeadlineMs(): number | undefined {
    let earliestMs = super.nextDeadlineMs();
    for (const tenant of tenants) {
      const dueMs = tenant.nextDeadlineMs?.(this.state);
      if (dueMs !== undefined && (earliestMs === undefined || dueMs < earliestMs)) earliestMs = dueMs;
    }
    return earliestMs;
  }

  get queues(): QueueReader {
    return new QueueReader(this.state.tables.queues);
  }

  get jobs(): JobReader {
    return new JobReader(this.state.tables.jobs);
  }

  /** Callers must only read the table, and must not keep it, because a restore replaces it. */
  get topics(): TopicTable {
    return this.state.tables.topics;
  }

  /** Like {@link topics}. */
  get stores(): StoreTable {
    return this.state.tables.stores;
  }

  /** Answers as of the last applied entry. @param nowMs the latest known lease time */
  query(query: ShardQuery, nowMs: number): ShardAnswer {
    return answerQuery(this.state, query, nowMs);
  }

  /** Like {@link query}, in encoded form. @throws {DecodeError} */
  answer(query: Uint8Array, nowMs: number): Uint8Array {
    return encodeAnswer(this.query(decodeQuery(query), nowMs));
  }

  largest(): SpaceHolder[] {
    return largestQueues(this.state);
  }

  /** See `StateMachine.records`. */
  get records(): number {
    const { state } = this;
    let records = state.ingresses.results + state.keys.size + state.requestResults + state.clients.size;
    for (const tenant of tenants) records += tenant.liveRecords?.(state) ?? 0;
    return records + this.frozenRecords;
  }

  /** See `StateMachine.frozenRecords`. */
  get frozenRecords(): number {
    let pages = 0;
    let rows = 0;
    for (const tenant of tenants) {
      const store = tenant.rows?.(this.state);
      pages += store?.pageCount ?? 0;
      rows += store?.rows ?? 0;
    }
    return pages + Math.ceil(rows / ROWS_PER_RECORD);
  }

  /** See `StateMachine.pageRecords`. */
  get pageRecords(): number {
    return pageRecords(this.state.tables.queues);
  }

  /** See `StateMachine.backlog`. Rows do not count, because they can be captured from the live state at any size. */
  get backlog(): Pick<QueueState, "messages" | "bytes"> {
    return this.state.tables.queues;
  }

  /** See `StateMachine.bodyBytes`. */
  get bodyBytes(): number {
    return this.state.tables.queues.hotBytes;
  }

  /** See `StateMachine.pageFile`. */
  get pageFile(): PageFile {
    return this.state.pages;
  }

  /** See `StateMachine.countsTime`. */
  get countsTime(): boolean {
    const { state } = this;
    return tenants.some((each) => each.countsTime?.(state));
  }

  /** Captures the state for a snapshot (see `StateMachine.freeze`). The rows are captured copy-on-write. */
  freeze(): FrozenState {
    const { state } = this;
    const { pages } = state;
    const parts = snapshotParts(shardSnapshot, state);
    return { ...parts, placeOf: (page) => pages.placeOf(page), release: pages.pin(state.pageCounter) };
  }

  /** Checksums the snapshot, which holds exactly what later entries can depend on. Below the base level there is none. */
  digest(): string {
    if (!isServed(this.featureLevel)) return this.stateHash().toString(16);
    let crc = 0;
    let bytes = 0;
    for (const piece of snapshotBytes(this.snapshot())) {
      crc = crc32c(piece, 0, piece.length, crc);
      bytes += piece.length;
    }
    return `${bytes.toString(16)}-${(crc >>> 0).toString(16).padStart(8, "0")}`;
  }

  /**
   * Starts to read a snapshot. The current state stays in effect until the snapshot is complete.
   *
   * @param kept supplies the pages that the snapshot passes by reference. It is closed together with the state
   */
  restore(kept?: KeptPages): BlockRestoration {
    this.restoring?.pages.close();
    const pages = this.newPages();
    this.restoring = new ShardState(
      this.bounds,
      kept === undefined ? pages : new PagesOverSnapshot(kept, pages),
      this.pageCache,
    );
    return this.restoreInto(this.restoring, (previous) => {
      previous.pages.close();
      this.restoring = undefined;
    });
  }

  /** Every later message or event has a larger number. */
  get lastNumber(): number {
    return Math.max(...tenants.map((tenant) => tenant.lastNumber?.(this.state) ?? 0));
  }

  /**
   * The next lease time at which a message can change state, ignoring the deadlines of waiting receives. It scans all
   * deadlines, which is acceptable because only the in-memory test cluster calls it.
   */
  nextMessageDeadlineMs(): number {
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const { kind, deadlineMs } of this.state.deadlines.all()) {
      if (kind === "message" || kind === "queue") earliestMs = Math.min(earliestMs, deadlineMs);
    }
    return earliestMs;
  }

  /**
   * Makes message numbers, job ids and event positions continue above `number`, when a new cluster takes over this
   * state. The change is not logged, so every replica must start from the next snapshot.
   */
  skipNumbersTo(number: number): void {
    const { state } = this;
    for (const tenant of tenants) if (state.hosts(tenant)) tenant.skipNumbersTo(state, number);
  }

  /**
   * Records the id of the cluster whose state this cluster takes over. The change is not logged, so every replica must
   * start from the next snapshot.
   */
  inheritFrom(clusterId: string): void {
    this.state.tables.queues.firstClusterId ??= clusterId;
  }

  /**
   * Pauses the queues that push to a webhook. The change is not logged, so every replica must start from the next
   * snapshot.
   *
   * @returns those that were running
   */
  pausePushes(): string[] {
    const running = [...this.state.tables.queues.pushing].filter(({ paused }) => !paused);
    for (const queue of running) queue.paused = true;
    return running.map(({ key }) => key);
  }

  /** Returns to the initial, empty state. */
  reset(): void {
    this.close();
    this.restoring = undefined;
    this.state = new ShardState(this.bounds, this.newPages(), this.pageCache);
  }

  /** Releases the page stores. */
  close(): void {
    this.restoring?.pages.close();
    this.state.pages.close();
  }
}
