import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { defaultProgram, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { checkItems } from "../../torture/checks/items.ts";
import { checkTags } from "../../torture/checks/tags.ts";
import { faultKinds, type FaultKind } from "../../torture/faults.ts";
import { type HistoryRecord, type ListenerRecord, NEAR, type OperationName } from "../../torture/history.ts";
import { evidenceOf } from "../../torture/judge.ts";
import { plant as trustingStamps } from "../../torture/plants/clients/trusting-stamps.ts";
import { sweepLeftovers } from "../../torture/run-folders.ts";
import { summaryOf } from "../../torture/summary.ts";
import { torture, type TortureOptions } from "../../torture/torture.ts";
import { has } from "../../support/needs.ts";
import { variedSeed } from "../../support/seed.ts";

/** Longer than all of a run's own deadlines together, so that a stuck run still shows its verdict. */
const LIMIT_MS = 1_380_000;

type Chosen = Pick<TortureOptions, "minutes" | "network" | "faults" | "seed">;

/** How often each operation must succeed. `observation` is a read that waits for a change, and `job` a completion. */
type Counts = Partial<
  Record<
    | OperationName
    | "observation"
    | "job"
    | `${"accepted" | "refused"} token`
    | "push"
    | "drained"
    | "rate decision"
    | `listener ${ListenerRecord["event"]}`
    | "copy"
    | "near hit"
    | "tagged hit",
    number
  >
>;

function lacking(records: readonly HistoryRecord[], wanted: Counts): string[] {
  const succeeded = records.flatMap((record): string[] => {
    if (record.type === "job" && record.event === "completed") return ["job"];
    if (record.type === "job" && record.action !== undefined) return [`${record.event} token`];
    if (record.type === "push" && record.event === "request") return ["push"];
    if (record.type === "drained" && record.event === "completed") return ["drained"];
    if (record.type === "rate" && record.allowed !== undefined) return ["rate decision"];
    if (record.type === "listener") return [`listener ${record.event}`];
    if (record.type === "copy") return ["copy"];
    if (record.type === "tag" && record.event === "hit") return ["tagged hit"];
    if (record.type === "library") return [`${record.client}: ${record.event}`];
    if (record.type !== "operation" || record.outcome !== "ok") return [];
    if (record.node === NEAR) return ["near hit"];
    return record.input["wait"] === undefined ? [record.operation] : [record.operation, "observation"];
  });
  const groups = Map.groupBy(succeeded, (name) => name);
  return Object.entries(wanted).flatMap(([name, count]) => ((groups.get(name)?.length ?? 0) < count ? [name] : []));
}

function faultsIn(records: readonly HistoryRecord[]): Set<string> {
  return new Set(records.flatMap((record) => (record.type === "fault" ? [record.fault] : [])));
}

/** The run goes on until it has had every fault and the wanted operations, so no seed misses one by chance. */
async function survive(options: Chosen & Pick<TortureOptions, "load">, wanted: Counts): Promise<void> {
  sweepLeftovers();
  const seed = variedSeed(options.seed);
  const lines: string[] = [];
  const log = (line: string) => void lines.push(line);
  const common = { nodes: 3, clients: 12, program: defaultProgram(), keep: undefined, log };
  const isEnough = (records: readonly HistoryRecord[]) =>
    lacking(records, wanted).length === 0 && faultsIn(records).isSupersetOf(new Set(options.faults));
  const report = await torture({ ...common, ...options, seed, isEnough, isCalmWhenExtended: true });
  const summary = `${lines.join("\n")}\n${summaryOf(report)}`;
  expect(report.violations, summary).toEqual([]);
  expect(faultsIn(report.records), summary).toEqual(new Set(options.faults));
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
    const overHttp = { "accepted token": 30, "refused token": 3 };
    await survive(
      { minutes: 0.25, network: "proxy", faults, seed: 3, load: ["queues", "jobs"] },
      { ...wanted, ...overHttp },
    );
  },
  LIMIT_MS,
);

// Rule U8.
test(
  "a push under faults loses no message, and keeps its concurrency and its groups",
  async () => {
    const faults = ["kill", "pause", "partition", "transfer"] as const;
    await survive({ minutes: 0.2, network: "proxy", faults, seed: 7, load: ["push"] }, { push: 200 });
  },
  LIMIT_MS,
);

// Rule C9.
test(
  "rate limits under faults keep their limits and their resets, and drain loses no message",
  async () => {
    const faults = ["kill", "pause", "partition"] as const;
    const wanted = { "rate decision": 300, drained: 20 };
    await survive({ minutes: 0.2, network: "proxy", faults, seed: 9, load: ["drain", "rate-limits"] }, wanted);
  },
  LIMIT_MS,
);

// Rules E1 to E4.
test(
  "topics under faults give each listener every event or a gap, and each subscribed queue its events once",
  async () => {
    const faults = ["kill", "pause", "partition", "transfer"] as const;
    const wanted = { "listener heard": 1_000, "listener gap": 1, copy: 500 };
    await survive({ minutes: 0.2, network: "proxy", faults, seed: 10, load: ["topics"] }, wanted);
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

test.if(has("python tools"))(
  "Python and JavaScript clients under faults share locks, claims, a queue and a namespace",
  async () => {
    const faults = ["kill", "pause", "partition"] as const;
    const events = ["blocking", "asyncio"].flatMap((kind) =>
      ["held", "claimed", "published", "handled"].map((event) => [`Python, ${kind}: ${event}`, 5] as const),
    );
    await survive(
      { minutes: 0.25, network: "proxy", faults, seed: 8, load: ["locks", "tags", "python"] },
      Object.fromEntries(events),
    );
  },
  LIMIT_MS,
);

test(
  "cache clients under faults never read a value older than one already read or written, nor an invalidated entry",
  async () => {
    const faults = ["kill", "pause", "partition", "one-way", "clock-step"] as const;
    const wanted = { "cache.read": 50, "cache.write": 20, "near hit": 50, "tagged hit": 50 };
    await survive({ minutes: 0.25, network: "proxy", faults, seed: 4, load: ["cache", "tags"] }, wanted);
  },
  LIMIT_MS,
);

// Rule M3.
test(
  "pipelines under faults lose no item, also when the cluster is destroyed and restored",
  async () => {
    const faults = ["restore", "kill", "partition"] as const;
    const wanted = { "items.put": 300, "items.remove": 300, "items.return": 30, "items.clear": 5 };
    await survive({ minutes: 0.2, network: "proxy", faults, seed: 6, load: ["pipelines"] }, wanted);
  },
  LIMIT_MS,
);

test(
  "a backup that takes the groups' snapshots one after another is found",
  async () => {
    const report = await torture({
      minutes: 0.02,
      isEnough: (records) => checkItems(evidenceOf(records)).some(({ rule }) => rule === "a backup is one moment"),
      nodes: 1,
      clients: 6,
      seed: 7,
      load: ["pipelines"],
      faults: ["restore"],
      network: "proxy",
      program: sourceProgram,
      preloads: [join(import.meta.dir, "../../torture/plants/staggered-backup.ts")],
      keep: undefined,
      log: () => {},
    });
    if (report.keptAt !== undefined) rmSync(report.keptAt, { recursive: true });
    expect(
      report.violations.map(({ rule }) => rule),
      summaryOf(report),
    ).toContain("a backup is one moment");
  },
  LIMIT_MS,
);

test(
  "a client that trusts a missing stamp is found",
  async () => {
    const undo = trustingStamps.apply();
    const report = await torture({
      minutes: 0.1,
      isEnough: (records) => checkTags({ records }).length > 0,
      isCalmWhenExtended: true,
      nodes: 3,
      clients: 1,
      seed: 8,
      load: ["tags"],
      faults: ["kill"],
      network: "proxy",
      program: defaultProgram(),
      keep: undefined,
      log: () => {},
    }).finally(undo);
    if (report.keptAt !== undefined) rmSync(report.keptAt, { recursive: true });
    expect(checkTags(report), summaryOf(report)).not.toBeEmpty();
  },
  LIMIT_MS,
);

const namespaced: readonly FaultKind[] = ["kill", "partition", "one-way"];

test.if(has("namespaces"))(
  "clients of nodes in network namespaces see a valid history under network faults",
  () => surviveWithLocks({ minutes: 0.15, network: "namespaces", faults: namespaced, seed: 2 }),
  LIMIT_MS,
);
