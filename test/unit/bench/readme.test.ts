import { expect, test } from "bun:test";
import compare from "../../../bench/results/compare.json" with { type: "json" };
import jobs from "../../../bench/results/jobs.json" with { type: "json" };
import { readPage } from "../../support/docs/manual.ts";

const LOCKS = ["lock + unlock, 64 outstanding", "lock + unlock, 64 clients", "one lock, 8 processes"];
const MESSAGES = [
  "messages of 1 kB, 64 outstanding",
  "messages of 10 kB, 64 outstanding",
  "messages of 1 kB, 64 clients",
];
const CACHE = ["cache, 3 processes, 1 write in 1,000", "cache, 3 processes, 5 writes in 100"];
/** The peer and the workloads of each row in the READMEs' table. A peer may have run with several clients or settings. */
const ROWS: [RegExp, string[]][] = [
  [/^etcd/, LOCKS],
  [/^Redlock, (appendfsync always|synced)/, LOCKS],
  [/^Redis, appendfsync always/, ["draining 5,000 jobs", "64 jobs circulating"]],
  [/^BullMQ, appendfsync always/, MESSAGES],
  [/^NATS, sync_interval: always/, MESSAGES],
  [/^Redis GET/, CACHE],
  [/^Redis, client-side caching/, CACHE],
  [/^CometBFT/, ["ledger entries, 256 outstanding", "ledger entries, 2,048 outstanding"]],
];

function leadOverBestRow(peer: RegExp, workload: string) {
  const rows = [...compare.rows, ...jobs.rows].filter((row) => row.workload === workload && peer.test(row.system));
  return Math.min(...rows.map((row) => row.lead!));
}

test.each(["README.md", "README.id.md"])("%s shows the stored ratios to each peer's best row", (page) => {
  const stored = ROWS.map(([peer, workloads]) =>
    workloads.map((workload) => leadOverBestRow(peer, workload).toPrecision(2)),
  );
  const lines = readPage(page).match(/^\|.*×.*/gm) ?? [];
  const shown = lines.map((line) => line.match(/[\d.,]+(?=×)/g)!.map((ratio) => ratio.replace(",", ".")));
  expect(shown).toEqual(stored);
});
