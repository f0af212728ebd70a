/**
 * Puts each test file into one tier. `npm test` runs the quick tier, `.ci/run` adds the gate's, and `.ci/full` runs all.
 *
 * Files in `LONG_FOLDERS` are long, and all others are quick. The three lists name the exceptions.
 */
import { projectFiles } from "../support/source-files.ts";

export type Tier = "quick" | "gate" | "long";

/** What one command runs. The suite `long` has everything that `npm test` leaves out, so it includes the gate's tier. */
export const suites = ["quick", "gate", "long", "all"] as const;
export type Suite = (typeof suites)[number];

const SUITE_TIERS: Readonly<Record<Suite, readonly Tier[]>> = {
  quick: ["quick"],
  gate: ["gate"],
  long: ["gate", "long"],
  all: ["quick", "gate", "long"],
};

const LONG_FOLDERS = ["test/integration/", "test/simulation/", "test/conformance/bullmq/"];

/** Together these reach every subsystem. They must pass on a busy machine. */
const QUICK_FILES = [
  "test/integration/client/client-cache-ledger.test.ts",
  "test/integration/locks/client-locks.test.ts",
  "test/integration/api/limits.test.ts",
  "test/integration/locks/multi-locks.test.ts",
  "test/integration/queues/queue-clients.test.ts",
  "test/integration/redis/redis-queues.test.ts",
  "test/integration/locks/semaphores.test.ts",
  "test/integration/api/surface.test.ts",
  "test/simulation/short.test.ts",
];

/** Too slow for `npm test`. Each must give the same result on a busy machine, and need no packages but those of the releases. */
const GATE_FILES = [
  // Real processes: the executable, kills, recorded data and the examples.
  "test/integration/client/client-conformance.test.ts",
  "test/integration/client/client-examples.test.ts",
  "test/integration/deploy/executable.test.ts",
  "test/integration/cluster/kills.test.ts",
  "test/integration/manual/memory-examples.test.ts",
  "test/integration/manual/readme.test.ts",
  "test/integration/releases/recorded-data.test.ts",
  "test/integration/cluster/restarts.test.ts",
  // Typical applications.
  "test/integration/applications/bullmq-crash.test.ts",
  "test/integration/applications/cron-job.test.ts",
  "test/integration/applications/sqs-consumer.test.ts",
  "test/integration/applications/webhooks.test.ts",
  // Simulations.
  "test/simulation/admission.test.ts",
  "test/simulation/cache.test.ts",
  "test/simulation/client-lock-races.test.ts",
  "test/simulation/client-locks.test.ts",
  "test/simulation/cluster.test.ts",
  "test/simulation/ledger.test.ts",
  "test/simulation/queues.test.ts",
  "test/simulation/replica-count.test.ts",
  "test/simulation/sick-nodes.test.ts",
  "test/simulation/simulated-world.test.ts",
  "test/simulation/stores.test.ts",
  "test/simulation/topologies.test.ts",
  "test/simulation/torture.test.ts",
  "test/simulation/upgrades.test.ts",
  "test/simulation/whole-cluster.test.ts",
  // Seeded searches and other slow unit tests.
  "test/unit/job-queue/cron-patterns.test.ts",
  "test/unit/job-queue/removed-outcomes.test.ts",
  "test/unit/library/bullmq/batch-moves.test.ts",
  "test/unit/library/bullmq/memory-time.test.ts",
  "test/unit/library/bullmq/queue.test.ts",
  "test/unit/library/bullmq/worker.test.ts",
  "test/unit/core/cache/random.test.ts",
  "test/unit/library/client/hono-topics.test.ts",
  "test/unit/topics/identity.test.ts",
  "test/unit/job-queue/flows.test.ts",
  "test/unit/cli/command-tree.test.ts",
  "test/unit/cli/lock-commands.test.ts",
  "test/unit/cli/queue-commands.test.ts",
  "test/unit/cli/restore.test.ts",
  "test/unit/cli/unknown-queues.test.ts",
  "test/unit/library/client/ledger-receipts.test.ts",
  "test/unit/library/client/memory-volume.test.ts",
  "test/unit/library/client/namespace-random.test.ts",
  "test/unit/library/client/queues.test.ts",
  "test/unit/node/engine/consistent-snapshots.test.ts",
  "test/unit/node/engine/shard-losses.test.ts",
  "test/unit/node/engine/shard-moves.test.ts",
  "test/unit/node/engine/snapshots.test.ts",
  "test/unit/library/keyv/keyv.test.ts",
  "test/unit/library/socket-io/adapter.test.ts",
  "test/unit/library/next/path-stamps-random.test.ts",
  "test/unit/core/locks/model.test.ts",
  "test/unit/core/locks/transitions.test.ts",
  "test/unit/core/queue/model.test.ts",
  "test/unit/core/queue/request-ids.test.ts",
  "test/unit/core/queue/subscribe.test.ts",
  "test/unit/core/raft/snapshot-random.test.ts",
  "test/unit/core/stores/interleavings.test.ts",
  "test/unit/core/ring/hash-ring.test.ts",
  "test/unit/core/ring/placement.test.ts",
  "test/unit/routes/routing.test.ts",
  "test/unit/node/server/ledger-backup.test.ts",
  "test/unit/node/server/move-steps.test.ts",
  "test/unit/node/server/past-ledgers.test.ts",
  "test/unit/node/server/restore-backup.test.ts",
  "test/unit/node/server/sqs/error-codes.test.ts",
  "test/unit/node/server/sqs/released-messages.test.ts",
  "test/unit/sim/linearizability/machine-histories.test.ts",
  "test/unit/sim/linearizability/permit-histories.test.ts",
  "test/unit/core/wal/checkpoint-crashes.test.ts",
  "test/unit/core/wal/crashes.test.ts",
  "test/unit/core/wal/snapshot-crashes.test.ts",
  "test/unit/core/wal/snapshot-store.test.ts",
  "test/unit/ui/bulk-on-cluster.test.ts",
  "test/unit/node/server/push/rules.test.ts",
  "test/unit/node/engine/replay-budget.test.ts",
  "test/unit/core/jobs/search.test.ts",
  "test/unit/job-queue/search.test.ts",
  "test/unit/library/bullmq/batches.test.ts",
];

/** Each of these takes more than about two seconds of processor time, or needs the releases or a responsive machine. */
const LONG_FILES = [
  "test/conformance/queue-backend/broken.test.ts",
  "test/unit/core/cache/model.test.ts",
  "test/unit/cli/certs.test.ts",
  "test/unit/cli/files.test.ts",
  "test/unit/cli/kubernetes-keys.test.ts",
  "test/unit/cli/lock-run.test.ts",
  "test/unit/cli/sim-history.test.ts",
  "test/unit/node/io/peer-tls.test.ts",
  "test/unit/planted/command.test.ts",
  "test/unit/node/server/push/delivery.test.ts",
  "test/unit/node/server/chaos-loading.test.ts",
  "test/conformance/queue-backend/redis-topologies.test.ts",
  "test/conformance/queue-backend/redis-8.test.ts",
  "test/conformance/queue-backend/valkey.test.ts",
  "test/unit/node/server/redis-cluster.test.ts",
  "test/unit/node/server/redis-deployments.test.ts",
  "test/unit/node/server/redis-sentinel.test.ts",
  "test/unit/node/server/redis-growth.test.ts",
  "test/unit/node/server/redis-queues.test.ts",
  "test/unit/node/server/renewable-port.test.ts",
  "test/unit/node/server/redis-versions.test.ts",
  "test/unit/node/server/worker-snapshot-maker.test.ts",
];

export function testFiles(): string[] {
  return projectFiles("test/**/*.test.{ts,tsx}");
}

export function tierOf(file: string): Tier {
  if (QUICK_FILES.includes(file)) return "quick";
  if (GATE_FILES.includes(file)) return "gate";
  return LONG_FILES.includes(file) || LONG_FOLDERS.some((folder) => file.startsWith(folder)) ? "long" : "quick";
}

export function isInSuite(file: string, suite: Suite): boolean {
  return SUITE_TIERS[suite].includes(tierOf(file));
}

/** Says which listed names are not among `files`. */
export function staleNames(files: readonly string[]): string[] {
  return [...QUICK_FILES, ...GATE_FILES, ...LONG_FILES]
    .filter((name) => !files.includes(name))
    .map((name) => `test/runner/tiers.ts lists ${name}, which does not exist. Correct the name or remove it.`);
}
