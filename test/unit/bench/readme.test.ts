import { expect, test } from "bun:test";
import compare from "../../../bench/results/compare.json" with { type: "json" };
import jobs from "../../../bench/results/jobs.json" with { type: "json" };
import stores from "../../../bench/results/stores.json" with { type: "json" };
import { readPage } from "../../support/docs/manual.ts";

const BULLMQ = /^BullMQ, appendfsync always/;
const NATS = /^NATS, sync_interval: always/;
const REDIS = /^Redis, appendfsync always/;
const against = (workload: string, ...peers: RegExp[]) => peers.map((peer) => ({ peer, workload }));
/** The ratios in each row of the READMEs' table. A peer may have run with several clients or settings. */
const ROWS = [
  against("lock + unlock, 64 clients", /^etcd/, /^Redlock, appendfsync always/),
  against("messages of 1 kB, 64 outstanding", NATS, BULLMQ),
  against("messages of 10 kB, 64 outstanding", NATS, BULLMQ),
  against("messages of 1 kB in batches of 100, 8 outstanding", NATS, BULLMQ),
  against("linearizable reads, 64 outstanding", /^etcd/, REDIS),
  against("writes of 100 B, 64 clients", /^etcd/, /^NATS KV/, REDIS),
  [
    ...against("ledger entries, 2,048 outstanding", /^CometBFT/),
    ...against("ledger entries without certificates, 2,048 outstanding", /^CometBFT/),
  ],
  against("draining 5,000 jobs", REDIS),
  against("cache, 3 processes, 1 write in 1,000", /^Redis GET/),
  against("cache, 3 processes, 5 writes in 100", /^Redis GET/),
];

function leadOverBestRow(peer: RegExp, workload: string) {
  const rows = [...compare.rows, ...jobs.rows, ...stores.rows].filter(
    (row) => row.workload === workload && peer.test(row.system),
  );
  return Math.min(...rows.map((row) => row.lead!));
}

test.each(["README.md", "README.id.md"])("%s shows the stored ratios to each peer's best row", (page) => {
  const stored = ROWS.map((row) => row.map(({ peer, workload }) => leadOverBestRow(peer, workload).toPrecision(2)));
  const lines = readPage(page).match(/^\|.*×.*/gm) ?? [];
  const shown = lines.map((line) => line.match(/[\d.,]+(?=×)/g)!.map((ratio) => ratio.replace(",", ".")));
  expect(shown).toEqual(stored);
});
