import { expect, test } from "bun:test";
import compare from "../../../bench/results/compare.json" with { type: "json" };
import jobs from "../../../bench/results/jobs.json" with { type: "json" };
import { readPage } from "../../support/docs/manual.ts";

const LOCKS = ["lock + unlock, 64 outstanding", "lock + unlock, 1 outstanding"];
const CACHE = ["cache, 3 processes, 1 write in 1,000", "cache, 3 processes, 5 writes in 100"];
/** The peer and the workloads of each row in the READMEs' table. */
const ROWS: [string, string[]][] = [
  ["etcd, its Go client", LOCKS],
  ["Redlock, appendfsync always", LOCKS],
  ["Redis, appendfsync always", ["draining 5,000 jobs", "64 jobs circulating"]],
  ["BullMQ, appendfsync always", ["single messages, 64 outstanding"]],
  ["Redis GET, auto-pipelining", CACHE],
  ["Redis, client-side caching", CACHE],
  ["etcd, same timeouts", ["fail-over after kill -9"]],
];

test.each(["README.md", "README.id.md"])("%s shows the stored ratios, also where a peer leads", (page) => {
  const results = [...compare.rows, ...jobs.rows];
  const stored = ROWS.map(([system, workloads]) =>
    workloads.map((workload) =>
      results.find((row) => row.system === system && row.workload === workload)!.lead!.toPrecision(2),
    ),
  );
  const lines = readPage(page).match(/^\|.*×.*/gm) ?? [];
  const shown = lines.map((line) => line.match(/[\d.,]+(?=×)/g)!.map((ratio) => ratio.replace(",", ".")));
  expect(shown).toEqual(stored);
});
