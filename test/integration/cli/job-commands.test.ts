/** Runs the `jobs` commands against a real node. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { FlowProducer } from "bullmq";
import type { CliContext } from "../../../src/cli/context.ts";
import { backend } from "../../../src/library/bullmq/index.ts";
import { type Cluster, connect, type JobQueue, RawJson } from "../../../src/library/client/index.ts";
import { cli, type CliRun } from "../../support/cli/cli-context.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { completeNextJob, failJobs } from "../../support/jobs/settle-jobs.ts";
import { BASE_LEVEL } from "../../../src/core/kernel/feature-level.ts";

const LARGE = '{"id":12345678901234567890}';
const ESCAPE = "\u001b[31m";

let nodes: ProcessCluster;
let cluster: Cluster;
/** Each test has a new queue, which its command lines call `Q`. */
let jobs: JobQueue;

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
  cluster = connect(nodes.url("node1"));
});
beforeEach(() => void (jobs = cluster.jobQueue(crypto.randomUUID())));
afterAll(async () => {
  await cluster?.close();
  await nodes?.[Symbol.asyncDispose]();
});

function run(line: string | readonly string[], parts: Partial<CliContext> = {}): Promise<CliRun> {
  const words = (typeof line === "string" ? line.split(" ") : line).map((word) => (word === "Q" ? jobs.name : word));
  return cli(["jobs", ...words, "--url", nodes.url("node1")], parts);
}

async function json(line: string): Promise<Record<string, unknown>> {
  const { stdout, stderr } = await run(`${line} --json`);
  expect(stderr).toBe("");
  return JSON.parse(stdout) as Record<string, unknown>;
}

const input = (text: string): Partial<CliContext> => ({ input: () => new Blob([text]).stream() });
const idsIn = (state?: "waiting" | "failed"): Promise<string[]> =>
  Array.fromAsync(jobs.search({ state }), ({ id }) => id).then((ids) => ids.sort());

async function addJobs(count: number): Promise<void> {
  for (let first = 0; first < count; first += 1_000) {
    const length = Math.min(1_000, count - first);
    await jobs.addBatch(Array.from({ length }, (_, at) => ({ name: "n", data: { odd: (first + at) % 2 } })));
  }
}

describe("add", () => {
  test("keeps large numbers from an argument, a file and standard input", async () => {
    const file = join(nodes.directory, "data.json");
    await Bun.write(file, LARGE);
    await run(`add Q ${LARGE}`);
    await run(["add", "Q", "--file", file]);
    await run("add Q", input(LARGE));
    await run("add Q --file -", input(LARGE));
    for (const line of ["search Q", "search Q --json", "search Q --field id=12345678901234567890"]) {
      expect((await run(line)).stdout.match(/12345678901234567890/g)).toHaveLength(4);
    }
  });

  test("passes on every option", async () => {
    const flags = [
      "--name n --id a --delay 1h --priority 2 --attempts 3 --backoff 1.5s --backoff-type exponential --backoff-jitter 0.5",
      "--group g --group-concurrency 4 --group-limit 5 --group-interval 2m",
      "--keep-completed 6 --keep-failed 7 --keep-failed-for 1d",
      "--dedupe-id d --dedupe-ttl 10 --dedupe-extend --dedupe-replace",
    ];
    expect((await run(`add Q {} ${flags.join(" ")}`)).stdout).toBe("a\n");
    expect((await jobs.get("a"))?.options).toMatchObject({
      delay: 3_600_000,
      priority: 2,
      attempts: 3,
      backoff: { type: "exponential", delay: 1_500, jitter: 0.5 },
      group: { id: "g", concurrency: 4, limit: { max: 5, duration: 120_000 } },
      removeOnComplete: 6,
      removeOnFail: { count: 7, age: 86_400 },
      deduplication: { id: "d", ttl: 10_000, extend: true, replace: true },
    });
  });

  test("refuses invalid JSON with 65", async () => {
    expect((await run("add Q {")).code).toBe(65);
    expect(await idsIn()).toEqual([]);
  });

  test("--ndjson with --id adds each line once, in batches that the node accepts", async () => {
    const lines = input(`"${"x".repeat(1_500)}"\n`.repeat(1_200));
    expect(await run("add Q --ndjson --id line", lines)).toMatchObject({ code: 0 });
    await run("add Q --ndjson --id line", lines);
    expect(await idsIn()).toHaveLength(1_200);
  });

  test("--ndjson says how many jobs precede an invalid line", async () => {
    const { stderr } = await run("add Q --ndjson --json", input(`${"1\n".repeat(1_001)}{\n`));
    expect(JSON.parse(stderr).error).toMatchObject({ code: "not_json", details: { added: 1_000 } });
  });
});

describe("wait", () => {
  test("prints the result exactly", async () => {
    await addJobs(1);
    const waiting = run("wait Q 1");
    await completeNextJob(cluster, jobs.name, RawJson.from(LARGE));
    expect(await waiting).toMatchObject({ code: 0, stdout: `${LARGE}\n` });
  });

  test("finds the result of a removed job with --after", async () => {
    const { after } = await json("add Q {} --keep-completed 0");
    await completeNextJob(cluster, jobs.name, 7);
    expect(await json(`wait Q 1 --after ${after as string}`)).toMatchObject({ result: 7, removed: true });
  });

  test("fails after its timeout, and for a failed job", async () => {
    await addJobs(1);
    expect(await run("wait Q 1 --timeout 10ms")).toMatchObject({ code: 1, stderr: expect.stringContaining("waiting") });
    await failJobs(cluster, jobs.name, () => "no paper");
    expect(await run("wait Q 1")).toMatchObject({ code: 1, stderr: expect.stringContaining("no paper") });
  });
});

test("search says that there are more, and continues there", async () => {
  await addJobs(6);
  const { stderr } = await run("search Q --field odd=1 --limit 2");
  const rest = await json(`search Q --field odd=1 ${/--after=\S+/.exec(stderr)![0]}`);
  expect(rest["jobs"]).toMatchObject([{ id: "6" }]);
});

test.each(["it's <b> $HOME 12345", "--flag", `${ESCAPE}red\tit's \\n\u202e`, ""])(
  "the command that errors prints retries exactly the group %j",
  async (reason) => {
    await addJobs(3);
    await failJobs(cluster, jobs.name, (id) => (id === "2" ? `${reason} and more` : reason));
    const command = /mufakat jobs (.*)/.exec((await run("errors Q")).stdout)![1]!;
    const { stdout } = await runCommand(["bash", "-c", `printf '%s\\0' ${command}`]);
    expect(await run(stdout.split("\0").slice(0, -1))).toMatchObject({ code: 0 });
    expect(await idsIn("waiting")).toEqual(["1", "3"]);
  },
);

describe("retry and rm", () => {
  test("a dry run changes nothing, and the real one follows its cursor", async () => {
    await addJobs(2_400);
    expect(await json("rm Q --field odd=1 --dry-run")).toMatchObject({ count: 1_200, dry_run: true });
    expect(await json("rm Q --field odd=1")).toMatchObject({ count: 1_200 });
    expect(await idsIn()).toHaveLength(1_200);
  });

  test("rm reports a running job as skipped", async () => {
    await addJobs(2);
    await cluster.call("jobs.claim", { queue: jobs.name });
    expect((await run("rm Q --name n")).stdout).toMatch(/removed 1 job .*skipped 1/);
  });

  test("an id that is refused fails the command, but not the other ids", async () => {
    await addJobs(3);
    await failJobs(cluster, jobs.name, () => "no");
    expect(await run("retry Q 1 9 3")).toMatchObject({ code: 1, stderr: expect.stringContaining("job 9") });
    expect(await idsIn("failed")).toEqual(["2"]);
  });

  test.each(["1", "--all"])("retry %s --reset-attempts gives the attempts back", async (selection) => {
    await addJobs(1);
    await failJobs(cluster, jobs.name, () => "no");
    await run(`retry Q ${selection} --reset-attempts`);
    expect(await jobs.get("1")).toMatchObject({ state: "waiting", attemptsMade: 0 });
  });
});

test("edit, promote and cancel reach the job and its worker", async () => {
  const queue = jobs.name;
  await run("add Q {} --delay 1h");
  await run(`edit Q 1 ${LARGE}`);
  await run("promote Q 1");
  const { id, token, data } = (await cluster.call("jobs.claim", { queue })).jobs[0]!;
  expect(data.text).toBe(LARGE);
  await run("cancel Q 1 --reason obsolete");
  expect(await cluster.call("jobs.extend", { queue, id, token })).toMatchObject({
    cancelled: true,
    reason: "obsolete",
  });
});

test("a paused queue starts no job until it is resumed", async () => {
  await addJobs(1);
  await run("pause Q");
  expect((await cluster.call("jobs.claim", { queue: jobs.name })).jobs).toBeEmpty();
  await run("resume Q");
  expect((await cluster.call("jobs.claim", { queue: jobs.name })).jobs).toHaveLength(1);
});

test("logs prints the appended rows", async () => {
  await addJobs(1);
  await run("logs Q 1 --append first");
  await run("logs Q 1 --append second\nline");
  expect((await run("logs Q 1")).stdout).toBe("first\nsecond\n  line\n");
});

test("show lists a parent's children", async () => {
  await using own = connect(nodes.url("node1"));
  const flows = new FlowProducer({ connection: {} }, backend(own));
  const children = [{ name: "child", queueName: jobs.name, opts: { jobId: "kid" } }];
  await flows.add({ name: "parent", queueName: jobs.name, opts: { jobId: "mum" }, children });
  await flows.close();
  await completeNextJob(cluster, jobs.name, "done");
  expect((await run("show Q mum --children processed")).stdout).toMatch(/kid +"done"/);
});

test.each(["rm Q kid", "rm Q --name child", "purge Q --state waiting"])(
  "%s leaves a child to its parent, unless it has --let-parent-run",
  async (line) => {
    await using own = connect(nodes.url("node1"));
    const flows = new FlowProducer({ connection: {} }, backend(own));
    const children = [{ name: "child", queueName: jobs.name, opts: { jobId: "kid" } }];
    await flows.add({ name: "parent", queueName: `${jobs.name}-parents`, children });
    await flows.close();
    const { stdout, stderr } = await run(line);
    expect(stdout + stderr).toContain("--let-parent-run");
    expect(await idsIn()).toEqual(["kid"]);
    expect((await run(`${line} --let-parent-run`)).code).toBe(0);
    expect(await idsIn()).toEqual([]);
  },
);

test("below level 18, a removal refuses a flow's child, unless it has --let-parent-run", async () => {
  await using held = await ProcessCluster.start({ size: 1, flags: ["--hold-level", String(BASE_LEVEL)] });
  await using own = connect(held.url("node1"));
  const flows = new FlowProducer({ connection: {} }, backend(own));
  await flows.add({
    name: "ship",
    queueName: "q",
    children: [{ name: "pay", queueName: "q", opts: { jobId: "kid" } }],
  });
  await flows.close();
  const command = (line: string) => cli(["jobs", ...line.split(" "), "--url", held.url("node1")]);
  const ofParents = ["rm q --name ship", "purge q --state waiting-children"];
  for (const line of ofParents) {
    expect(await command(line)).toMatchObject({ code: 1, stderr: expect.stringContaining("level 18") });
  }
  for (const line of ["rm q kid", "rm q --name pay", "rm q --name pay --dry-run", "purge q --state waiting"]) {
    expect(await command(line)).toMatchObject({ code: 1, stderr: expect.stringContaining("--let-parent-run") });
  }
  expect((await command("rm q --name pay --let-parent-run")).stdout).toContain("removed 1 job");
});

test("purge deletes nothing unless it is told what", async () => {
  await addJobs(1);
  expect(await run("purge Q")).toMatchObject({ code: 64, stderr: expect.stringContaining("--state") });
  expect(await idsIn()).toHaveLength(1);
});

test("purge of a missing queue succeeds, and pause needs --create", async () => {
  expect((await run("purge Q --state failed")).code).toBe(0);
  expect((await run("purge Q --events")).code).toBe(0);
  expect(await run("pause Q")).toMatchObject({ code: 1, stderr: expect.stringContaining("--create") });
  expect((await run("pause Q --create")).code).toBe(0);
  expect((await cluster.call("jobs.stats", { queue: jobs.name })).paused).toBe(true);
});

test("the name of a message queue is refused", async () => {
  await cluster.queue(jobs.name).publish(1);
  expect(await run("purge Q --state waiting")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("message queue"),
  });
});

test("edit with --if-version refuses a job that has changed", async () => {
  await jobs.add("n", 0, { id: "a" });
  const version = String((await json("show Q a"))["version"]);
  expect((await run(`edit Q a 1 --if-version ${version}`)).code).toBe(0);
  expect((await run(`edit Q a 2 --if-version ${version}`)).code).toBe(1);
});

test("a scheduler is set, listed and removed", async () => {
  const times = ["--cron", "0 3 * * *", "--zone", "Asia/Jakarta", "--start", "2099-01-01", "--end", "2099-02-01"];
  await run(["schedulers", "set", "Q", "nightly", LARGE, "--name", "report", "--limit", "9", ...times]);
  expect((await run("schedulers ls Q")).stdout).toMatch(
    /nightly +report +0 3 \* \* \* +Asia\/Jakarta +1 of 9 +2099-01-01T20:00:00.000Z +\{"id":12345678901234567890\}/,
  );
  await run("schedulers rm Q nightly");
  expect((await json("schedulers ls Q"))["schedulers"]).toEqual([]);
});

test("users' text cannot control the terminal or forge a line", async () => {
  const queue = jobs.name;
  const text = `${ESCAPE}a\nforged`;
  await jobs.add(text, { text }, { id: "a" });
  const { token } = (await cluster.call("jobs.claim", { queue })).jobs[0]!;
  await cluster.call("jobs.log", { queue, id: "a", row: text });
  await cluster.call("jobs.fail", { queue, id: "a", token, reason: text, stack: text });
  for (const line of ["show Q a", "search Q", "errors Q", "logs Q a", "wait Q a"]) {
    const { stdout, stderr } = await run(line);
    // The name of an error's group leaves out its colours.
    expect(stdout + stderr).toContain(line === "errors Q" ? " a" : "\ufffd[31ma");
    expect(stdout + stderr).not.toContain(ESCAPE);
    expect(stdout + stderr).not.toMatch(/^forged/m);
  }
});

describe("a mistyped queue", () => {
  test.each(["add Q 1", "show Q 1", "wait Q 1", "search Q", "errors Q", "rm Q 1", "retry Q --all", "pause Q"])(
    "gets a warning from %s",
    async (line) => {
      await addJobs(1);
      const { stderr } = await run(line.replace("Q", `${jobs.name}x`), { hasTerminal: true });
      expect(stderr).toContain(`did you mean bull:${jobs.name}?`);
    },
  );

  test("differs from a new one, which add accepts in silence", async () => {
    expect((await run("add Q 1", { hasTerminal: true })).stderr).toBe("");
  });
});
