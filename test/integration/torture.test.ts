import { expect, test } from "bun:test";
import { defaultProgram } from "../support/cluster/process-cluster.ts";
import { faultKinds, type FaultKind } from "../torture/faults.ts";
import { type HistoryRecord, NEAR, type OperationName } from "../torture/history.ts";
import { sweepLeftovers } from "../torture/run-folders.ts";
import { summaryOf } from "../torture/summary.ts";
import { torture, type TortureOptions } from "../torture/torture.ts";
import { has } from "../support/needs.ts";

const LIMIT_MS = 420_000;

type Chosen = Pick<TortureOptions, "minutes" | "network" | "faults" | "seed">;

/** How often each operation must succeed. `observation` is a read that waits for a change, and `job` a completion. */
type Counts = Partial<Record<OperationName | "observation" | "job" | "near hit", number>>;

function lacking(records: readonly HistoryRecord[], wanted: Counts): string[] {
  const succeeded = records.flatMap((record): string[] => {
    if (record.type === "job" && record.event === "completed") return ["job"];
    if (record.type !== "operation" || record.outcome !== "ok") return [];
    if (record.node === NEAR) return ["near hit"];
    return record.input["wait"] === undefined ? [record.operation] : [record.operation, "observation"];
  });
  const groups = Map.groupBy(succeeded, (name) => name);
  return Object.entries(wanted).flatMap(([name, count]) => ((groups.get(name)?.length ?? 0) < count ? [name] : []));
}

async function survive(options: Chosen & Pick<TortureOptions, "load">, wanted: Counts): Promise<void> {
  sweepLeftovers();
  const lines: string[] = [];
  const log = (line: string) => void lines.push(line);
  const common = { nodes: 3, clients: 12, program: defaultProgram(), keep: undefined, log };
  const report = await torture({ ...common, ...options, isEnough: (records) => lacking(records, wanted).length === 0 });
  const summary = `${lines.join("\n")}\n${summaryOf(report)}`;
  expect(report.violations, summary).toEqual([]);
  const done = new Set(report.records.flatMap((record) => (record.type === "fault" ? [record.fault] : [])));
  expect(done, summary).toEqual(new Set(options.faults));
  expect(lacking(report.records, wanted), summary).toEqual([]);
}

function surviveWithLocks(options: Chosen): Promise<void> {
  const wanted = { "locks.acquire": 100, "locks.acquireAll": 5, "semaphores.acquire": 20, observation: 20 };
  return survive({ ...options, load: ["locks"] }, wanted);
}

// Rule H1.
test(
  "clients of proxied nodes see a valid history under every kind of fault",
  () => surviveWithLocks({ minutes: 0.35, network: "proxy", faults: faultKinds, seed: 1 }),
  LIMIT_MS,
);

test(
  "queues under faults lose no message or job, and never deliver one to two consumers at once",
  async () => {
    const faults = ["kill", "pause", "partition", "restart-all", "transfer"] as const;
    const wanted = { "queues.publish": 50, "queues.receiveBatch": 50, "queues.ack": 100, "queues.nack": 10, job: 100 };
    await survive({ minutes: 0.25, network: "proxy", faults, seed: 3, load: ["queues", "jobs"] }, wanted);
  },
  LIMIT_MS,
);

// Rule U6.
test(
  "SQS clients under faults lose no message, and see each FIFO group in order",
  async () => {
    const faults = ["kill", "pause", "partition"] as const;
    const wanted = { "sqs.send": 30, "sqs.delete": 50, "sqs.release": 20 };
    await survive({ minutes: 0.15, network: "proxy", faults, seed: 5, load: ["sqs"] }, wanted);
  },
  LIMIT_MS,
);

test(
  "cache clients under faults never read a value older than one already read or written",
  async () => {
    const faults = ["kill", "pause", "partition", "one-way", "clock-step"] as const;
    const wanted = { "cache.read": 50, "cache.write": 20, "near hit": 50 };
    await survive({ minutes: 0.25, network: "proxy", faults, seed: 4, load: ["cache"] }, wanted);
  },
  LIMIT_MS,
);

const namespaced: readonly FaultKind[] = ["kill", "partition", "one-way"];

test.if(has("namespaces"))(
  "clients of nodes in network namespaces see a valid history under network faults",
  () => surviveWithLocks({ minutes: 0.15, network: "namespaces", faults: namespaced, seed: 2 }),
  LIMIT_MS,
);
