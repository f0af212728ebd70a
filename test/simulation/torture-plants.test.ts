/** The checks of jobs, push, `drain`, rate limits, topics, stores and progress each find a planted fault in a simulated run. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { temporaryDirectory } from "../support/temporary-directory.ts";
import { runSeed } from "../torture/seeds.ts";

/** Any change of the product gives a seed another history, so a plant gets several. Most need only the first. */
const SEEDS = [2, 4, 6, 8, 10, 12, 14, 16, 18, 20];
const LIMIT_MS = 1_200_000;

type Run = readonly [load: string, faults: string, minutes: number];
const push: Run = ["push", "", 0.3];
const drain: Run = ["drain", "", 0.7];
const jobs: Run = ["jobs", "", 0.15];
const rates: Run = ["rate-limits", "", 0.2];
const topics: Run = ["topics", "kill,pause,partition", 0.3];
const stores: Run = ["stores", "", 0.1];

const plants: readonly (readonly [file: string, run: Run, rules: readonly string[]])[] = [
  ["hasty-parents", ["jobs", "", 0.02], ["a parent starts after its children"]],
  ["forgotten-job-keys", ["jobs", "", 0.02], ["a keyed add makes one job"]],
  ["any-job-token", jobs, ["an old token never settles a job"]],
  ["costly-returns", jobs, ["a returned job spends no attempt", "a returned job spends no rate"]],
  ["clients/reversed-returns", jobs, ["a Worker starts jobs in the queue's order"]],
  ["clients/kept-surplus", jobs, ["no job waits in a Worker without a slot"]],
  ["clients/shifted-tokens", jobs, ["a job's token holds its lock"]],
  ["clients/greedy-shares", ["jobs", "", 0.02], ["idle Workers split a burst evenly"]],
  ["blamed-outages", push, ["an outage alone fails no message"]],
  ["hasty-dead-letters", push, ["a dead letter has used up its deliveries"]],
  ["forgotten-acks", push, ["the endpoint's verdict stands"]],
  [
    "endless-deliveries",
    push,
    ["a message runs a bounded number of times", "while others are answered, every message reaches an end"],
  ],
  ["lonely-requests", ["push", "", 1], ["a push probes at least every 15 seconds"]],
  ["long-deferrals", ["push", "", 1], ["a push probes at least every 15 seconds"]],
  ["idle-takes", push, ["a message is taken only to be sent"]],
  ["stubborn-probes", ["push", "", 1.5], ["bad messages do not hold up the others"]],
  ["ignored-retry-after", push, ["a push waits for Retry-After"]],
  ["changing-ids", push, ["a request is signed, and names its message and its attempt"]],
  ["lost-pushes", push, ["a confirmed message is pushed until it is handled"]],
  [
    "ignored-groups",
    ["push,drain", "", 0.3],
    ["a push keeps the order of a group", "a drain keeps the order of a group"],
  ],
  [
    "clients/endless-drains",
    ["drain", "", 1.5],
    ["a drain keeps its handlers within its time", "a drain ends in time"],
  ],
  ["clients/greedy-drains", drain, ["a drain keeps its concurrency"]],
  ["clients/hasty-drains", drain, ["a drain is empty only if nothing was ready"]],
  ["clients/blaming-drains", drain, ["the end of a drain fails no message"]],
  ["clients/lost-acks", drain, ["a completed message does not return"]],
  [
    "clients/acked-errors",
    drain,
    ["the result of a drain is true", "a confirmed message is drained until it is handled"],
  ],
  ["local-counts", rates, ["a rate limit allows no more than it promises"]],
  ["counted-refusals", rates, ["a rate limit counts only what was taken"]],
  ["early-retries", rates, ["the figures of a decision agree"]],
  ["kept-counts", ["rate-limits", "pause", 0.5], ["a confirmed reset stays"]],
  ["endless-lease", ["rate-limits", "partition", 1], ["no rate limit decides without a majority"]],
  ["second-events", topics, ["E1 an event exists once"]],
  ["skipped-events", topics, ["E2 a listener gets every event or a gap"]],
  ["repeated-events", topics, ["E2 a listener gets no event twice"]],
  ["silent-gaps", topics, ["E2 a listener gets every event or a gap"]],
  ["false-gaps", topics, ["E2 a gap is real"]],
  ["hasty-cursors", topics, ["E4 a subscribed queue gets every matching event"]],
  ["forgotten-marks", topics, ["E4 an event enters a queue once"]],
  ["idle-forwarders", ["topics", "restart-all,kill", 0.2], ["E4 a subscribed queue gets every matching event"]],
  ["stale-commits", stores, ["S3 a transfer takes effect once"]],
  ["forgotten-commits", ["stores", "client-kill", 0.1], ["S3 a transfer takes effect once"]],
  ["dropped-effects", stores, ["S4 no effect is lost"]],
  ["forgotten-lane-marks", ["stores", "kill,partition", 0.15], ["S4 an effect enters its target once"]],
  ["silent-store-gaps", ["stores", "partition", 0.1], ["S5 a listener's copy ends equal to the store"]],
  ["local-reads", ["stores", "partition", 0.1], ["histories are linearizable"]],
  ["clients/resigned-workers", ["queues", "restart-all,partition", 0.2], ["work resumes after the faults"]],
];

test.each(plants)(
  "the simulated torture finds the plant %s",
  async (file, [load, faults, minutes], rules) => {
    const plant = join(import.meta.dir, `../torture/plants/${file}.ts`);
    const missing = new Set(rules);
    let outputs = "";
    for (const seed of SEEDS) {
      using folder = temporaryDirectory();
      const options = { load, faults, minutes, plant, clients: 1, keep: folder.path };
      const { output } = await runSeed(seed, {
        flags: Object.entries(options).map(([name, value]) => `--${name}=${value}`),
      });
      outputs += output;
      for (const rule of missing) if (output.includes(`VIOLATION: ${rule}\n`)) missing.delete(rule);
      if (missing.size === 0) break;
    }
    expect([...missing], outputs).toEqual([]);
  },
  LIMIT_MS,
);
