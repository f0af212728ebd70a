import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "bun:test";
import { slowDisk } from "../../bench/load/clusters/slow-disk.ts";
import type { Comparison } from "../../bench/load/compare/comparison.ts";
import type { Change } from "../../bench/load/versions/parts.ts";
import { root } from "../../deploy/build/command.ts";

const directory = mkdtempSync(join(tmpdir(), "mufakat-compare-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const isLinux = process.platform === "linux";

async function bench(...words: string[]): Promise<[code: number, errors: string]> {
  const child = Bun.spawn([process.execPath, "bench/load/main.ts", ...words], {
    cwd: root,
    stdout: "ignore",
    stderr: "pipe",
  });
  return Promise.all([child.exited, new Response(child.stderr).text()]);
}

async function smoke<Results>(command: string, ...flags: string[]): Promise<Results> {
  const json = join(directory, `${command}.json`);
  expect(await bench(command, ...flags, "--quick", "--json", json)).toEqual([0, ""]);
  return (await Bun.file(json).json()) as Results;
}

test("compare measures mufakat and every installed peer", async () => {
  const parts = "locks,open-loop,messages,failover,partition,scale";
  const { rows, scale, skipped } = await smoke<Comparison>("compare", "--parts", parts, "--rate", "100");
  for (const line of skipped) console.warn(`skipped ${line}`);
  const locks = ["mufakat", "mufakat", "etcd", "etcd", "Redlock", "Redlock"];
  for (const [workload, systems] of Object.entries({
    "lock + unlock, 64 outstanding": locks,
    "lock + unlock, 1 outstanding": locks,
    "lock + unlock, open loop at 100/s": ["mufakat"],
    "single messages, 64 outstanding": ["mufakat", "BullMQ", "NATS", "NATS"],
    "fail-over after kill -9": ["mufakat", "etcd", "etcd"],
  })) {
    const measured = rows.filter((row) => row.workload === workload).map(({ system }) => system.split(",")[0]);
    expect(measured).toEqual(systems.filter((system) => !skipped.join().includes(system)));
  }
  for (const { result, unit } of rows) expect(result.median).toBeGreaterThan(unit === "ms" ? 50 : 0);
  expect(scale?.stages.map(({ holds, waiters }) => [holds, waiters])).toEqual([
    [0, 0],
    [2_000, 0],
    [2_001, 1_000],
    [2_001, 0],
  ]);
}, 180_000);

test.if(isLinux && existsSync(join(root, "dist/mufakat")))(
  "versions measures two checkouts",
  async () => {
    const { changes } = await smoke<{ changes: Change[] }>("versions", "--before", root, "--parts", "inside,cold,http");
    for (const figure of ["inside the leader, 64 outstanding: pairs/s", "seconds to 90 %", "CPU µs per request"]) {
      const change = changes.find(({ what }) => what.includes(figure));
      expect(change?.before.median).toBeGreaterThan(0);
      expect(change?.after.median).toBeGreaterThan(0);
    }
  },
  180_000,
);

test.each([
  ["compare --parts lock", '"lock" is not one of locks'],
  ["compare --disk-ms slow", '--disk-ms: "slow" is not a number'],
  ["versions --before docs", "run `npm run build` in"],
])("%s is refused with the cause", async (line, cause) => {
  expect(await bench(...line.split(" "))).toEqual([64, expect.stringContaining(cause)]);
});

test.if(isLinux && Bun.which("cc") !== null)(
  "a slow disk delays syncs on any thread, and ends with its server",
  async () => {
    const script = `
    const file = await fs.promises.open("synced", "w");
    const start = performance.now();
    fs.fsyncSync(file.fd);
    await file.datasync();
    fs.writeSync(1, process.pid + " " + (performance.now() - start));
    process.kill(process.pid, "SIGKILL");`;
    const prefix = slowDisk(200);
    const child = Bun.spawn([...prefix, process.execPath, "-e", script], { cwd: directory });
    // The delaying process shares the pipe, so the output ends only once it has exited too.
    const [pid, elapsedMs] = (await new Response(child.stdout).text()).split(" ").map(Number);
    rmSync(dirname(prefix[0]!), { recursive: true });
    expect(pid).toBe(child.pid);
    expect(elapsedMs).toBeGreaterThanOrEqual(400);
  },
);
