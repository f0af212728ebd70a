import type { JobTableDependencies } from "../jobs/table.ts";
import { capability, supports } from "../kernel/feature-level.ts";
import { HashTable } from "../kernel/hash-table.ts";
import type { limits } from "../kernel/limits.ts";
import type { SnapshotPage } from "../kernel/snapshot-pages.ts";
import { KeyTable } from "../machine/deduplication.ts";
import { MachineState, type MachineTypes } from "../machine/state.ts";
import type { DeliveryBatch, Receiver } from "../queue/records.ts";
import { PageCache } from "../rows/page-cache.ts";
import type { Tenant } from "../tenant/tenant.ts";
import { type Change, changes } from "../tenant/transitions.ts";
import type { OwnShardCommand } from "./commands.ts";
import { type Due, ShardDeadlines } from "./deadlines.ts";
import type { PageStore } from "./page-store.ts";
import { PinnedPages } from "./pinned-pages.ts";
import { type KeyClaim, type RequestClient, ShardKey } from "./records.ts";
import { isKept, keptBytes, noteResult, type ShardResult, shorten } from "./results.ts";
import { openTables, type Tables, tenants } from "./tenants.ts";

/** They must be equal on all replicas. Tests and the simulator lower them. */
export type ShardLimits = Readonly<Record<keyof typeof limits, number>>;

/** The size of the cache of recently read pages, as a multiple of `pageBytes`. It always has room for two pages. */
const RECENT_PAGES = 16;

export interface ShardTypes extends MachineTypes {
  command: OwnShardCommand;
  result: ShardResult;
  wait: Receiver;
  grant: DeliveryBatch;
  timed: Due;
  key: ShardKey;
  claim: KeyClaim;
  change: Change;
  page: SnapshotPage;
}

/** The whole state of one shard: what its tenants share, and their own state in `tables`. */
export class ShardState extends MachineState<ShardTypes> implements JobTableDependencies {
  /** Every release's shards start at this level, so an old log is replayed from it too. */
  featureLevel = 2;
  pageCounter = 0;
  /** The number of results stored for request ids. A long result counts as several. */
  requestResults = 0;
  /** The size at which a job queue refuses new jobs, or 0 for no limit. Every shard has a copy. */
  jobBoundBytes = 0;

  readonly deadlines: ShardDeadlines = new ShardDeadlines(this.transitions);
  readonly keys: KeyTable<ShardKey> = new KeyTable<ShardKey>(this.transitions, changes);
  readonly clients = new HashTable<RequestClient, number>();
  readonly pages: PinnedPages;
  readonly tables: Tables;

  /** The cache of recently read pages, oldest first. Not part of the replicated state. */
  private recentPages = new Map<number, Uint8Array>();
  private recentBytes = 0;
  /** The size of all pages that were read into `recentPages`. */
  private loadedBytes = 0;

  constructor(
    readonly limits: ShardLimits,
    pages: PageStore,
    readonly pageCache: PageCache = new PageCache(),
  ) {
    super();
    this.pages = new PinnedPages(pages);
    this.tables = openTables(this);
  }

  /** Whether the tenant exists at the shard's feature level. */
  hosts({ since }: Pick<Tenant<ShardState>, "since">): boolean {
    return this.featureLevel >= since;
  }

  /** Whether keys and request ids remember the short form of a result. */
  get shortensReplies(): boolean {
    return supports(this.featureLevel, capability.shortKeptReplies);
  }

  /**
   * After a restore, new job queues number their jobs from the message counter, which follows the clock. A queue that
   * was created after the backup may be created again, and must not reuse the job ids that it had issued.
   */
  get jobIdFloor(): number {
    const { firstClusterId, messageCounter } = this.tables.queues;
    return firstClusterId === undefined ? 0 : messageCounter;
  }

  queueDeleted(queue: string): void {
    for (const tenant of tenants) tenant.queueDeleted?.(this, queue);
  }

  store(content: Uint8Array): number {
    this.pageCounter += 1;
    if (!this.tables.queues.rules.pagesBodies) this.transitions.note(changes.paged, this.pageCounter, content.length);
    this.pages.put(this.pageCounter, content);
    return this.pageCounter;
  }

  load(id: number): Uint8Array {
    return this.pages.get(id);
  }

  loadBodies(id: number): Uint8Array {
    const { recentPages } = this;
    let content = recentPages.get(id);
    if (content !== undefined) return content;
    for (const oldest of recentPages.keys()) {
      if (this.recentBytes < RECENT_PAGES * this.limits.pageBytes || recentPages.size < 2) break;
      this.forgetRecent(oldest);
    }
    content = this.pages.get(id);
    recentPages.set(id, content);
    this.recentBytes += content.length;
    this.loadedBytes += content.length;
    return content;
  }

  /** Runs `read` with a separate, empty page cache. `read` must not change the state. */
  withOwnPageCache<Result>(read: (loadedBytes: () => number) => Result): Result {
    const { recentPages, recentBytes, loadedBytes } = this;
    this.recentPages = new Map();
    this.recentBytes = 0;
    try {
      return read(() => this.loadedBytes - loadedBytes);
    } finally {
      this.recentPages = recentPages;
      this.recentBytes = recentBytes;
    }
  }

  drop(id: number): void {
    if (!this.tables.queues.rules.pagesBodies) this.transitions.note(changes.unpaged, id);
    this.forgetRecent(id);
    this.pages.delete(id);
  }

  note(a: number, b: number, c: number): void {
    this.transitions.note(changes.jobs, a, b, c);
  }

  private forgetRecent(id: number): void {
    this.recentBytes -= this.recentPages.get(id)?.length ?? 0;
    this.recentPages.delete(id);
  }

  protected noteOutcome(ingress: number, sequence: number, result: ShardResult | undefined): void {
    noteResult(this.transitions, ingress, sequence, result);
  }

  protected finishKey(claim: KeyClaim, result: ShardResult): void {
    // A refused command had no effect, so a retry executes it again.
    if (!isKept(result)) return;
    const record = new ShardKey(claim, this.nextSerial(), shorten(this, claim.command, result));
    this.keys.add(record);
    // The long results of a lower level do not count, or they would leave no room for new keys just after an upgrade.
    if (this.shortensReplies) this.keys.weigh(record, keptBytes(record.result));
    this.retainKey(record);
  }
}
