import { expect, test } from "bun:test";
import { join } from "node:path";
import { HttpConnection } from "../../../bench/load/clients/http-connection.ts";
import { eventually } from "../../support/eventually.ts";
import { defaultProgram, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { readTrace, type TracedCall, tracing } from "../../support/cluster/traced-calls.ts";
import { has } from "../../support/needs.ts";

const WRITES = ["pwrite64", "pwritev", "write", "writev"];
const SYNCS = ["fdatasync", "fsync"];
const SENDS = ["sendto", "sendmsg"];
const CALLS = [...WRITES, ...SYNCS, ...SENDS, "recvfrom", "recvmsg", "ftruncate", "unlink", "unlinkat", "rename"];
const LOG = /\/wal\/\d+\.wal/;
/** These match SQLite's write-ahead log and the database file that it is checkpointed into. */
const SQLITE_LOG = /\.checkpoints-wal/;
const DATABASE = /\.checkpoints>/;

function matching(calls: readonly TracedCall[], names: readonly string[], of: RegExp): TracedCall[] {
  return calls.filter(({ name, inputs }) => names.includes(name) && of.test(inputs));
}

/** Returns the calls that begin after `after` and end before `before`. */
function within(calls: readonly TracedCall[], after: number, before: number): TracedCall[] {
  return calls.filter(({ begin, end }) => begin > after && end < before);
}

// Rule D8.
test.if(has("strace"))(
  "a node syncs its log before it confirms a publish, and syncs a shard's checkpoint before it compacts the log",
  async () => {
    using temporary = temporaryDirectory();
    const file = join(temporary.path, "trace");
    await using cluster = await ProcessCluster.start({
      size: 1,
      program: [...tracing(file, CALLS), ...defaultProgram()],
    });
    const [node] = cluster.nodes;
    const connection = await HttpConnection.open("127.0.0.1", node?.clientPort ?? 0);
    // Publish enough for two checkpoints of 64 MiB of entries each. The log is compacted up to the older one.
    const messages = JSON.stringify({ messages: Array.from({ length: 900 }, () => ({ data: "x".repeat(1_000) })) });
    const enough = 220;
    let confirmed = 0;
    const isTruncated = (): boolean => matching(readTrace(file), ["unlink", "unlinkat"], LOG).length > 0;
    await eventually(
      async () => {
        do {
          expect((await connection.request("POST", "/queue/traced/batch", messages)).status).toBe(200);
        } while (++confirmed < enough);
        return isTruncated();
      },
      { deadlineMs: 300_000, intervalMs: 300, what: () => `the log is compacted\n${cluster.outputs()}` },
    );
    connection.close();
    await cluster.kill("node1");
    const calls = readTrace(file);

    // Requests are sequential, so a log sync must complete between each request and its reply.
    const asked = matching(calls, ["recvfrom", "recvmsg"], /POST \/queue\/traced/);
    expect(asked).toHaveLength(confirmed);
    for (const [i, { end }] of asked.entries()) {
      const socket = /^\d+<[^>]*>/.exec(asked[i]?.inputs ?? "")?.[0] ?? "";
      // The runtime sends the status line of a large reply in pieces.
      const reply = calls.find((call) => {
        return call.begin > end && SENDS.includes(call.name) && call.inputs.startsWith(`${socket}, "HTTP/1.1 `);
      });
      const synced = matching(within(calls, end, reply?.begin ?? 0), SYNCS, LOG);
      expect([i, synced.length > 0]).toEqual([i, true]);
      // No frame is written after that sync. Only the durability mark may follow, and the next sync covers it.
      const written = matching(within(calls, synced.at(-1)?.end ?? 0, reply?.begin ?? 0), WRITES, LOG);
      expect(written.filter(({ inputs }) => inputs.includes("FRAM"))).toEqual([]);
    }

    // SQLite syncs its write-ahead log and then the database before it truncates the write-ahead log.
    const cuts = matching(calls, ["unlink", "unlinkat"], LOG);
    const emptied = matching(calls, ["ftruncate"], SQLITE_LOG).filter(({ end }) => end < (cuts[0]?.begin ?? 0));
    expect(emptied.length).toBeGreaterThan(1);
    // SQLite writes the database's first page before the write-ahead log exists.
    let before = matching(calls, WRITES, SQLITE_LOG)[0]?.begin ?? 0;
    for (const { begin, end } of emptied) {
      const step = within(calls, before, begin);
      before = end;
      const [intoLog, intoDatabase] = [matching(step, WRITES, SQLITE_LOG), matching(step, WRITES, DATABASE)];
      if (intoDatabase.length === 0) continue;
      const logSyncs = matching(step, SYNCS, SQLITE_LOG);
      const isLogFirst = logSyncs.some((sync) => {
        return sync.begin > (intoLog.at(-1)?.end ?? 0) && sync.end < (intoDatabase[0]?.begin ?? 0);
      });
      const isDurable = matching(step, SYNCS, DATABASE).some((sync) => sync.begin > (intoDatabase.at(-1)?.end ?? 0));
      expect({ isLogFirst, isDurable }).toEqual({ isLogFirst: true, isDurable: true });
    }
  },
  360_000,
);
