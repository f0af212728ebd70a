import { CONTROL_GROUP } from "../../../../core/raft/types.ts";
import type { PageCache } from "../../../../core/rows/page-cache.ts";
import type { CacheHost } from "../../../engine/cache/cache-host.ts";
import { BackgroundCollector, blockingCollector, GarbageLimit } from "../../../io/garbage-limit.ts";
import { heapUsage } from "../../../io/process-memory.ts";
import { nodeLimits } from "../../../limits.ts";
import { DEFAULT_CACHE, type BaseConfiguration } from "../base/configuration.ts";
import type { NodeContext, Subsystem } from "../subsystem/subsystem.ts";
import { MemoryBudget, type ProcessMemory } from "./budget.ts";
import { CacheQuota } from "./cache-quota.ts";
import { describeUse, tooSmallBudget } from "./holders.ts";
import { Intake } from "./intake.ts";
import { budgetBytesOf, memoryLimitBytes } from "./limit.ts";

const MIB = 2 ** 20;
/**
 * Caps the estimated size of one record of a state machine. The estimate divides the heap by the number of records,
 * which overstates it, because the heap also holds the cache and the connections.
 */
const MAX_RECORD_BYTES = 1024;
/** Below this fraction of its budget, a process has room even for a snapshot's copy of its whole heap. */
const SMALL_FRACTION = 0.3;
/** Up to this many bytes of heap objects, a full garbage collection is quick enough to block the event loop for. */
const MAX_BLOCKING_HEAP_BYTES = 48 * MIB;
/** The next check comes before a process that grows at this rate can reach `NEAR_FRACTION` of its budget. */
const GROWTH_BYTES_PER_MS = MIB;
const NEAR_FRACTION = 0.75;
/** Near its budget, a process collects garbage whenever it has grown by this fraction of the budget. */
const GROWTH_FRACTION = 1 / 24;
/** The part of the budget for the recently used pages of stores. */
const PAGE_CACHE_FRACTION = 1 / 16;
const MIN_INTERVAL_MS = 10;
const TICK_MS = 250;

type MemoryConfiguration = Pick<BaseConfiguration, "memoryMib" | "cache">;
type MemoryContext = Pick<NodeContext, "engine" | "clock" | "log" | "configuration">;

export interface MemorySubsystem extends Subsystem {
  readonly intake: Intake;
}

/**
 * Keeps the process within its memory budget, and tells the engine when memory is short. The in-memory node has no
 * budget.
 */
export function openMemory(
  context: MemoryContext,
  configuration: MemoryConfiguration,
  cache: CacheHost,
  pageCache: PageCache,
): MemorySubsystem {
  for (const warning of memoryWarnings(configuration)) context.log.warn({}, warning);
  const watch = new MemoryWatch(context, budgetBytesOf(configuration), cache, pageCache);
  const { budget, intake } = watch;
  return {
    intake,
    tick: () => watch.tick(),
    tickMs: TICK_MS,
    close: () => watch.close(),
    metrics: {
      figures: () => [
        ["mufakat_memory_budget_bytes", "gauge", "The node's memory budget in bytes.", budget.bytes],
        [
          "mufakat_memory_short",
          "gauge",
          "1 if this node is so near its memory budget that the cluster refuses publishes, new jobs and ledger entries, else 0.",
          Number(budget.isShort),
        ],
        [
          "mufakat_memory_cache_limit_bytes",
          "gauge",
          "The size that the memory budget leaves to the cache, at most `--cache-mib`.",
          cache.limitBytes,
        ],
        [
          "mufakat_memory_delays_total",
          "counter",
          "Times that a request or a connection had to wait until the node had memory for it.",
          intake.delays,
        ],
      ],
    },
  };
}

export function memoryWarnings(configuration: MemoryConfiguration): string[] {
  const { maxBytes } = configuration.cache ?? DEFAULT_CACHE;
  const budgetBytes = budgetBytesOf(configuration);
  const tooSmall = tooSmallBudget(budgetBytes);
  if (tooSmall !== undefined) return [tooSmall];
  const limitBytes = memoryLimitBytes();
  if (budgetBytes > limitBytes) {
    return [
      `The memory budget is ${budgetBytes / MIB} MiB, but this process may use only ${Math.floor(limitBytes / MIB)} MiB, so the ` +
        "system may kill it before it refuses work: lower --memory-mib, or give the node more memory.",
    ];
  }
  if (maxBytes <= Math.max(DEFAULT_CACHE.maxBytes, budgetBytes / 2)) return [];
  return [
    `The cache may take ${maxBytes / MIB} MiB of a memory budget of ${Math.floor(budgetBytes / MIB)} MiB, so it may ` +
      "evict values before it is full: lower --cache-mib, or give the node more memory.",
  ];
}

/**
 * Measures the process's memory, more often the nearer it is to the budget, and acts on what `MemoryBudget` decides.
 */
class MemoryWatch {
  readonly budget: MemoryBudget;
  readonly intake: Intake;
  private readonly collector = new BackgroundCollector(memoryLimitBytes());
  private readonly garbage: GarbageLimit;
  private readonly cache: CacheQuota;
  private checkedBytes = 0;
  private uncheckedBytes = 0;
  private appliedEntries = 0;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private isClosed = false;

  constructor(
    private readonly context: MemoryContext,
    budgetBytes: number,
    private readonly host: CacheHost,
    private readonly pageCache: PageCache,
  ) {
    this.garbage = new GarbageLimit(this.collector, budgetBytes);
    this.cache = new CacheQuota(host, () => context.clock.monotonicMs());
    // Use at least the minimum budget here. Otherwise a node with a tiny budget would do little but collect garbage.
    const growthBytes = GROWTH_FRACTION * Math.max(budgetBytes, nodeLimits.minMemoryBytes);
    this.budget = new MemoryBudget(budgetBytes, toProcessMemory(this.collector), this.cache, growthBytes);
    this.intake = new Intake(context.configuration.nodeId, budgetBytes, this.received);
    context.engine.memory.received = this.received;
    this.sizePageCache();
  }

  tick(): void {
    const { budget, collector } = this;
    // Called for its side effect: the collector notices that a collection has ended. If it noticed only later, the heap
    // might have grown again, and the collection would seem to have failed.
    collector.isCollecting();
    // The checks would take a tenth of an idle node's CPU time, so skip them while the process is small and steady.
    const residentBytes = collector.residentBytes();
    const isSteady = Math.abs(residentBytes - this.checkedBytes) < MIB;
    if (isSteady && residentBytes < SMALL_FRACTION * budget.bytes && this.intake.hasRoom) return;
    this.garbage.check();
    this.check();
  }

  close(): void {
    this.isClosed = true;
    clearTimeout(this.timer);
  }

  private get requestBytes(): number {
    return this.intake.bytes + this.host.unsentBytes;
  }

  /** A burst can use up the budget between two timers, so each megabyte of requests and peer frames causes a check. */
  private readonly received = (bytes: number): void => {
    this.uncheckedBytes += bytes;
    if (this.uncheckedBytes < MIB) return;
    this.uncheckedBytes = 0;
    if (this.collector.residentBytes() >= SMALL_FRACTION * this.budget.bytes) this.check();
  };

  private check(): void {
    if (this.isClosed) return;
    const { budget, intake } = this;
    const { engine, clock } = this.context;
    const groups = this.groupBytes();
    const copyBytes = Math.max(...groups.values());
    const isLoaded = engine.allGroups().some((group) => group.isBuildingSnapshot);
    const { requestBytes } = this;
    budget.check(clock.monotonicMs(), { bytes: copyBytes, isLoaded }, requestBytes);
    this.sizePageCache();
    intake.follow(budget.pressure, this.host.unsentBytes);
    if (budget.pressure === "tight" || budget.isShort) engine.snapshots.maker.shrink?.();
    const residentBytes = this.collector.residentBytes();
    if (budget.isShort || engine.memory.isShort) this.report(residentBytes, groups, copyBytes);
    const isChanging = Math.abs(residentBytes - this.checkedBytes) >= MIB;
    this.checkedBytes = residentBytes;
    const untilNearMs = (NEAR_FRACTION * budget.bytes - residentBytes - copyBytes) / GROWTH_BYTES_PER_MS;
    clearTimeout(this.timer);
    // Set a timer only if a check may be needed before the next tick. An idle node sets none, to avoid the wake-ups.
    if (untilNearMs >= TICK_MS || !(isChanging || requestBytes > 0 || this.isApplying())) return;
    this.timer = setTimeout(() => this.check(), Math.max(MIN_INTERVAL_MS, untilNearMs));
  }

  /** The stores' pages can be read from the disk again, so they give way before any work is refused. */
  private sizePageCache(): void {
    const { pressure, bytes } = this.budget;
    const isScarce = pressure === "tight" || pressure === "short";
    this.pageCache.limitTo(isScarce ? 0 : Math.min(bytes * PAGE_CACHE_FRACTION, nodeLimits.maxPageCacheBytes));
  }

  /** Whether the node has applied an entry since the last call. */
  private isApplying(): boolean {
    const before = this.appliedEntries;
    this.appliedEntries = this.context.engine.statistics.appliedEntries;
    return this.appliedEntries > before;
  }

  /**
   * Estimates the bytes of each group's state, by dividing the heap among the groups in proportion to their records.
   */
  private groupBytes(): Map<number, number> {
    const groups = this.context.engine.allGroups();
    const records = groups.reduce((sum, { machine }) => sum + (machine.records ?? 0), 1);
    const recordBytes = Math.min(heapUsage().heapTotal / records, MAX_RECORD_BYTES);
    return new Map(
      groups.map(({ group, machine }) => [group, (machine.records ?? 0) * recordBytes + (machine.bodyBytes ?? 0)]),
    );
  }

  private report(residentBytes: number, groups: ReadonlyMap<number, number>, snapshotBytes: number): void {
    const { budget } = this;
    const { engine, log, configuration } = this.context;
    const lockBytes = groups.get(CONTROL_GROUP) ?? 0;
    const holders = describeUse({
      nodeId: configuration.nodeId,
      budgetBytes: budget.bytes,
      residentBytes,
      queueBytes: [...groups.values()].reduce((sum, bytes) => sum + bytes, -lockBytes),
      lockBytes,
      cacheBytes: this.cache.bytes,
      requestBytes: this.requestBytes,
      connectionBytes: this.intake.bufferBytes,
      snapshotBytes,
    });
    engine.memory.holders = holders;
    if (budget.isShort === engine.memory.isShort) return;
    engine.memory.isShort = budget.isShort;
    const fields = { resident_bytes: residentBytes, budget_bytes: budget.bytes };
    if (budget.isShort) log.warn({ ...fields, holders }, "memory is short; refusing publishes and new jobs");
    else log.info(fields, "memory is no longer short");
  }
}

/**
 * An urgent collection of a small heap runs synchronously, because only a synchronous collection can return memory to
 * the system at once.
 */
function toProcessMemory(collector: BackgroundCollector): ProcessMemory {
  return {
    residentBytes: () => collector.residentBytes(),
    isCollecting: () => collector.isCollecting(),
    collectAll(isUrgent) {
      if (isUrgent && heapUsage().heapTotal <= MAX_BLOCKING_HEAP_BYTES) blockingCollector.collectAll();
      else collector.collectAll();
    },
  };
}
