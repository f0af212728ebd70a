import { describe, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { choose } from "../../runner/choice.ts";
import { killJobs, runJob } from "../../runner/job.ts";
import { OpenFiles } from "../../runner/open-files.ts";
import { jobsOf } from "../../runner/plan.ts";
import { explainSkips, readReport, unexpectedSkips } from "../../runner/report.ts";
import { isInSuite, staleNames, type Suite, testFiles, tierOf } from "../../runner/tiers.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { projectRoot, sourceFiles } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const FIXED = { seed: "", isPatient: false };
const plannedIn = (suite: Suite) =>
  jobsOf(
    testFiles().filter((file) => isInSuite(file, suite)),
    FIXED,
  ).flatMap(({ files }) => files);

describe("the tiers", () => {
  test("run each file that has tests exactly once in a full run", () => {
    const paths = sourceFiles("src", "routes", "bench", "deploy", "test").map(({ path }) => path);
    const tests = paths.filter((path) => /[._](test|spec)\.tsx?$/.test(path));
    expect([...plannedIn("quick"), ...plannedIn("long")].toSorted()).toEqual(tests);
    expect(plannedIn("all").toSorted()).toEqual(tests);
  });

  test("run no file twice in the gate", () => {
    const files = [...plannedIn("quick"), ...plannedIn("gate")];
    expect(new Set(files).size).toBe(files.length);
  });

  test("take a new file by its folder", () => {
    const folders = ["unit", "conformance", "integration", "simulation"];
    expect(folders.map((folder) => tierOf(`test/${folder}/new.test.ts`))).toEqual(["quick", "quick", "long", "long"]);
  });

  test("list only files that exist", () => {
    expect(staleNames(testFiles())).toEqual([]);
    expect(staleNames([])[0]).toMatch(/^test\/runner\/tiers\.ts lists test\/\S+, which does not exist\./);
  });
});

test("skipped tests are counted under their reason, or named if they have none", () => {
  const output = ["a", "a", "b"].map((file) => `SKIPPED in ${file}.ts: No Docker. Start it.`).join("\nother text\n");
  expect(explainSkips(["a.ts: one", "a.ts: two", "c.ts: three"], output)).toEqual([
    "SKIPPED No Docker. Start it.",
    "  a.ts: 2 of its tests",
    "  b.ts: some of its tests",
    "SKIPPED c.ts: three",
  ]);
});

test("a failed test is reported with the start of its message, if it has one", () => {
  const xml = `
    <testcase name="one" classname="group" file="a.ts">
      <failure type="Error" message="cannot &lt;pause&gt;&#10;&#10;  ${"x".repeat(400)}">the stack</failure>
    </testcase>
    <testcase name="two" classname="" file="a.ts"><failure type="SuppressedError" /></testcase>
    <testcase name="three" classname="" file="a.ts"><skipped /></testcase>
    <testcase name="four" classname="" file="a.ts" />`;
  expect(readReport(xml)).toEqual({
    passed: 1,
    failed: [`a.ts: group > one\n  cannot <pause> ${"x".repeat(285)}`, "a.ts: two"],
    skipped: ["a.ts: three"],
  });
});

test("a job passes its seed and the nodes' patience to its processes", () => {
  const [job] = jobsOf(["test/integration/cluster/kills.test.ts"], { seed: "7", isPatient: true });
  expect(job!.environment).toMatchObject({ MUFAKAT_TEST_SEED: "7", MUFAKAT_TEST_PATIENT: "1" });
  const [plain] = jobsOf(["test/integration/cluster/kills.test.ts"], FIXED);
  expect(Object.keys(plain!.environment).filter((name) => name.startsWith("MUFAKAT_"))).toEqual([]);
});

describe("the runner's arguments", () => {
  const [raft, wal, sqs] = [
    "test/unit/core/raft/a.test.ts",
    "test/unit/core/wal/b.test.ts",
    "test/integration/sqs/sqs.test.ts",
  ];
  const chosen = (line: string, open: string[] = []) => choose(line.split(" "), [raft, wal, sqs], open);

  test("choose a suite's files by parts of their paths", () => {
    expect(chosen("quick")).toMatchObject({ files: [raft, wal], flags: [] });
    expect(chosen("all raft ./test/integration/ -- -t --failed")).toMatchObject({
      files: [raft, sqs],
      flags: ["-t", "--failed"],
    });
  });

  test("choose only the open files with --failed", () => {
    expect(chosen("all --failed", [wal, sqs, "test/gone.test.ts"])).toMatchObject({ files: [wal, sqs] });
    expect(chosen("all unit --failed", [wal, sqs])).toMatchObject({ files: [wal] });
  });

  test.each([
    ["slow", "name a suite"],
    ["all raft rfat", `no test file's path contains "rfat"`],
    ["quick sqs", "are not in the suite quick"],
    ["all --faild", "unknown option --faild"],
    ["all --failed", "nothing to repeat"],
  ])("refuse %s", (line, reason) => {
    expect(chosen(line)).toContain(reason);
  });
});

test("a file stays open with its newest seed until it passes", () => {
  using folder = temporaryDirectory();
  const record = () => new OpenFiles(join(folder.path, "dist/open.json"));
  expect(record().seeds().size).toBe(0);
  record().open(["a", "b", "c"], "1");
  record().close(["a"]);
  record().open(["c"], "2");
  expect(Object.fromEntries(record().seeds())).toEqual({ b: "1", c: "2" });
});

describe("the full run", () => {
  test("fails for an unmet need, and for a test that is skipped without a reason", () => {
    const output = "SKIPPED in a.ts: No Docker. Start it.";
    expect(unexpectedSkips(["a.ts: one", "a.ts: two", "c.ts: three"], output)).toEqual([
      "a.ts: skipped tests that the full run needs\n  No Docker. Start it.",
      "c.ts: three\n  It was skipped, but the full run needs it.",
    ]);
  });

  test("accepts a missing optional peer, which excuses no other skip in its file", () => {
    const output = "SKIPPED in a.ts: NATS: there is no `nats-server` on the PATH";
    expect(unexpectedSkips([], output)).toEqual([]);
    expect(unexpectedSkips(["a.ts: one"], output)).toHaveLength(1);
  });
});

describe("a job", () => {
  async function failuresOf(source: string): Promise<readonly string[]> {
    using folder = temporaryDirectory();
    const path = join(folder.path, "own.test.ts");
    await Bun.write(path, `import { test } from "bun:test";\n${source}`);
    const job = { name: "own", flags: [], deadlineMs: 100_000, isBackground: false, environment: {} };
    return (await runJob({ ...job, files: [relative(projectRoot, path)] })).failed;
  }

  test("fails if its process exits before the last test has ended, also with the code 0", async () => {
    const failures = await failuresOf(`test("leaves", () => process.exit(0));`);
    expect(failures).toEqual([expect.stringContaining("own: ended early with exit code 0")]);
  });

  test.if(has("ps"))("that is stopped also ends a server that it started in another process group", async () => {
    using folder = temporaryDirectory();
    const portFile = join(folder.path, "port");
    const server = `const { port } = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response() });
      require("node:fs").writeFileSync(${JSON.stringify(portFile)}, String(port));
      setTimeout(() => process.exit(), 100_000);`;
    const command = JSON.stringify([process.execPath, "-e", server]);
    const ended = failuresOf(`await Bun.spawn(${command}, { detached: true }).exited;`);
    const isServing = async () => {
      const port = existsSync(portFile) ? readFileSync(portFile, "utf8") : "";
      return port !== "" && (await fetch(`http://127.0.0.1:${port}`).then(Boolean, () => false));
    };
    await eventually(isServing, { deadlineMs: 60_000, what: "the server's start" });
    killJobs();
    await ended;
    await eventually(async () => !(await isServing()), { deadlineMs: 10_000, what: "the server's end" });
  });

  test("may have no tests, as when a program that they need is missing", async () => {
    expect(await failuresOf("")).toEqual([]);
  });
});
