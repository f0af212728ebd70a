/** The `bench` commands. */
import { buildRouteMap } from "@stricli/core";
import { limits } from "../../core/kernel/limits.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { type BenchFlags, runBench } from "./bench/run-bench.ts";
import { cacheWorkload, ledgerWorkload, lockWorkload, MIN_PAYLOAD_BYTES, queueWorkload } from "./bench/workloads.ts";
import { defaultedFlag, integerBetween, secondsBetween } from "../support/definition/flags.ts";
import { clientCommand } from "../support/definition/client-command.ts";

/** The largest payload. It is below the size limit of a request body, to leave room for the rest of the request. */
const MAX_PAYLOAD_BYTES = 1_000_000;
const SEE_LOCKS = 'See "mufakat bench locks" for the method and the output.';
const PERMANENT = "Ledger entries are permanent: the entries of this benchmark cannot be removed.";
const exitCodes = "0 no failures, 1 an operation or the cleanup failed, 69 cluster unavailable";

const common = {
  outstanding: countFlag("--outstanding", "Concurrent operations", [1, 10_000], 64),
  duration: defaultedFlag("Seconds to run", "SECONDS", secondsBetween("--duration", 0.01, 86_400), "10"),
  transport: defaultedFlag("http, or connection for WebSocket", "NAME", parseTransport, "connection"),
} as const;

function countFlag(flag: string, brief: string, [min, max]: readonly [number, number], usual: number) {
  return defaultedFlag(`${brief}, ${min} to ${max}`, "N", integerBetween(flag, min, max), String(usual));
}

function sizeFlag(maxBytes: number) {
  return countFlag("--size", "Bytes of JSON per payload", [MIN_PAYLOAD_BYTES, maxBytes], 100);
}

function parseTransport(input: string): BenchFlags["transport"] {
  if (input === "http" || input === "connection") return input;
  throw new StartError(`--transport must be http or connection, not "${input}".`);
}

const locksCommand = clientCommand({
  brief: "Measure acquiring and releasing locks",
  details: [
    "One operation acquires an uncontended lock and releases it.",
    "Every benchmark uses the client library, and starts an operation whenever one ends. A refusal counts as a " +
      "failure, by its code, unless the library's own retry succeeds. Latencies cover successful operations with " +
      "their retries, to about 1 %. Nodes speed up under load, so discard a first run. Names start with " +
      "mufakat-bench- and are unique to the run. SIGINT or SIGTERM prints the figures so far and cleans up.",
  ],
  json:
    "{benchmark, transport, outstanding, size, batch, interrupted, elapsed_ms, completed, per_second, failed, " +
    "failures: {CODE: count}, latency_ms: {mean, p50, p90, p99, p999, max}, histogram: [{le_ms, count}]}; the " +
    "counts are not cumulative",
  exitCodes,
  flags: { size: countFlag("--size", "Bytes in each lock's value", [0, limits.maxValueBytes], 0), ...common },
  run(context) {
    return runBench(context, { name: "locks", unit: "lock + release pairs", start: lockWorkload });
  },
});

const queueCommand = clientCommand({
  brief: "Measure messages from publish to ack",
  details: [
    "One operation publishes a message, delivers it to a worker and confirms its ack. The messages of a batch " +
      `end with its last ack. The queue is purged afterwards. ${SEE_LOCKS}`,
  ],
  exitCodes,
  flags: {
    size: sizeFlag(MAX_PAYLOAD_BYTES),
    batch: countFlag("--batch", "Messages per publish; a divisor of --outstanding", [1, limits.maxPublishMessages], 1),
    ...common,
  },
  run(context) {
    return runBench(context, { name: "queue", unit: "messages", start: queueWorkload });
  },
});

const cacheCommand = clientCommand({
  brief: "Measure cache writes and reads",
  details: [`One operation writes a key and reads it back. The keys are deleted afterwards. ${SEE_LOCKS}`],
  exitCodes,
  flags: { size: sizeFlag(MAX_PAYLOAD_BYTES), ...common },
  run(context) {
    return runBench(context, { name: "cache", unit: "set + get pairs", start: cacheWorkload });
  },
});

const ledgerCommand = clientCommand({
  brief: "Measure appending permanent entries to the ledger",
  details: [`One operation submits an entry and waits for its certificate. ${PERMANENT} ${SEE_LOCKS}`],
  exitCodes,
  flags: { size: sizeFlag(limits.maxLedgerOperationBytes), ...common },
  run(context) {
    return runBench(context, { name: "ledger", unit: "entries", start: ledgerWorkload, warning: PERMANENT });
  },
});

export const benchRoutes = buildRouteMap({
  routes: { locks: locksCommand, queue: queueCommand, cache: cacheCommand, ledger: ledgerCommand },
  docs: { brief: "Measure a running cluster's throughput and latency" },
});
