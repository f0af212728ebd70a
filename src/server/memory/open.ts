import { BackgroundCollector, GarbageLimit } from "../../io/garbage-limit.ts";
import { DEFAULT_CACHE, type NodeConfiguration } from "../configuration.ts";
import type { NodeContext, Subsystem } from "../subsystem.ts";
import { MemoryBudget, type SnapshotCopy } from "./budget.ts";
import { memoryLimitBytes } from "./limit.ts";

const MIB = 2 ** 20;
/** Caps the estimate of a copy, because the heap also holds the cache and the connections. */
const MAX_RECORD_BYTES = 1024;
/** Below this share of its budget, a process has room even for a snapshot's copy of its whole heap. */
const SMALL_SHARE = 0.3;

type MemoryConfiguration = Pick<NodeConfiguration, "memoryMib" | "cache">;

/** Watches the process's memory, and tells the engine when it is short. The in-memory node has no budget. */
export function openMemory(
  { engine, clock, log }: Pick<NodeContext, "engine" | "clock" | "log">,
  configuration: MemoryConfiguration,
): Subsystem {
  const collector = new BackgroundCollector(memoryLimitBytes());
  const budget = new MemoryBudget(budgetBytesOf(configuration), collector);
  const garbage = new GarbageLimit(collector);
  for (const warning of memoryWarnings(configuration)) log.warn({}, warning);
  let checkedBytes = 0;
  return {
    tick() {
      // The checks cost a tenth of an idle node's time. They can find nothing while a small process keeps its size.
      const residentBytes = collector.residentBytes();
      if (Math.abs(residentBytes - checkedBytes) < MIB && residentBytes < SMALL_SHARE * budget.bytes) return;
      checkedBytes = residentBytes;
      garbage.check();
      budget.check(clock.monotonicMs(), snapshotCopyOf(engine));
      if (budget.isShort === engine.memory.isShort) return;
      engine.memory.isShort = budget.isShort;
      const fields = { resident_bytes: residentBytes, budget_bytes: budget.bytes };
      if (budget.isShort) log.warn(fields, "memory is short; refusing publishes and new locks");
      else log.info(fields, "memory is no longer short");
    },
    metrics: {
      figures: () => [
        ["mufakat_memory_budget_bytes", "gauge", "The node's memory budget in bytes.", budget.bytes],
        [
          "mufakat_memory_short",
          "gauge",
          "1 if this node is so near its memory budget that the cluster refuses publishes and new locks, else 0.",
          Number(budget.isShort),
        ],
      ],
    },
  };
}

/** Divides the heap's objects among the groups by their records. */
function snapshotCopyOf(engine: NodeContext["engine"]): SnapshotCopy {
  const groups = engine.allGroups();
  const records = groups.map(({ machine }) => machine.records ?? 0);
  const recordBytes = process.memoryUsage().heapTotal / records.reduce((sum, count) => sum + count, 1);
  return {
    bytes: Math.max(...records) * Math.min(recordBytes, MAX_RECORD_BYTES),
    isLoaded: groups.some((group) => group.isBuildingSnapshot),
  };
}

export function memoryWarnings(configuration: MemoryConfiguration): string[] {
  const { maxBytes } = configuration.cache ?? DEFAULT_CACHE;
  const budgetBytes = budgetBytesOf(configuration);
  if (maxBytes <= budgetBytes / 2) return [];
  return [
    `The cache may take ${maxBytes / MIB} MiB of a memory budget of ${Math.floor(budgetBytes / MIB)} MiB, so a full ` +
      "cache can stop publishes and new locks: lower --cache-mib, or give the node more memory.",
  ];
}

function budgetBytesOf({ memoryMib = 0 }: MemoryConfiguration): number {
  return memoryMib > 0 ? memoryMib * MIB : memoryLimitBytes();
}
