/** Runs the client's examples on the built library, under each runtime. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { docstringExamples, programOf } from "../../support/docs/docstring-examples.ts";
import {
  type CodeBlock,
  codeBlocks,
  developerPages,
  ORIGIN_FLAGS,
  ORIGIN_PAGE,
  readPage,
  statedLine,
  statedOutput,
  withPorts,
  withSetUp,
} from "../../support/docs/manual.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { buildPackageCopy } from "../../support/package-copy.ts";
import { IS_PATIENT } from "../../support/patience.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const EXAMPLES = "docs/examples";
const deno = ["DENO_NO_UPDATE_CHECK=1", join(projectRoot, "node_modules/.bin/deno"), "run", "--no-lock"];
/** Deno has no permissions here, so it would refuse a socket or a file. */
const runtimes = { Bun: [process.execPath, "--no-install"], Node: ["node"], Deno: deno };

const folder = temporaryDirectory();
beforeAll(async () => {
  cpSync(join(projectRoot, EXAMPLES), join(folder.path, EXAMPLES), { recursive: true });
  await buildPackageCopy(folder.path);
});
afterAll(() => folder[Symbol.dispose]());

/** @param command may start with variables, as `NAME=value` */
async function linesOf(command: readonly string[], path: string): Promise<string[]> {
  const { code, stdout, stderr } = await runCommand(["env", "NO_COLOR=1", ...command, join(folder.path, path)]);
  expect(code, stdout + stderr).toBe(0);
  return stdout.split("\n").slice(0, -1);
}

function matching(text: string): string {
  return expect.stringMatching(statedLine(text));
}

/** These helpers go on without the cluster after a second, which a busy machine can take for one call. */
function patient(code: string): string {
  if (!IS_PATIENT) return code;
  return code
    .replaceAll("cached(cluster, {", "$& waitMs: 30_000,")
    .replaceAll("rateLimit(cluster, {", "$& timeoutMs: 15_000,")
    .replaceAll("keyvStore(cluster)", "keyvStore(cluster, { failOpen: false })");
}

/** Completes a page's example: it connects and sets BullMQ's backend if need be, and closes after the stated lines. */
function completed({ code, shown }: CodeBlock): string {
  return `
    let linesLeft = ${shown.length};
    const allPrinted = new Promise((resolve) => {
      const { log } = console;
      console.log = (...words) => (log(...words), --linesLeft === 0 && resolve());
    });
    ${withSetUp(patient(code))}
    if (linesLeft > 0) await allPrinted;
    await cluster.close();`;
}

async function runPage(nodes: ProcessCluster, path: string): Promise<void> {
  const ports = nodes.nodes.map((node) => node.clientPort);
  for (const block of codeBlocks(readPage(path), "js")) {
    const name = `${basename(path)}-${block.line}.mjs`;
    writeFileSync(
      join(folder.path, name),
      withPorts(completed(block), ports).replace(".mufakat/genesis.json", nodes.genesis),
    );
    const lines = await linesOf([`MUFAKAT_URL=${nodes.url("node1")}`, ...runtimes.Node], name);
    // An example that states no output must only succeed: `node:test` prints a report.
    if (block.shown.length > 0) expect(lines, name).toEqual(block.shown.map(matching));
  }
}

test(`the code in ${ORIGIN_PAGE} reads from the origin`, async () => {
  await using nodes = await ProcessCluster.start({ size: 3, ledger: true, flags: ORIGIN_FLAGS });
  await runPage(nodes, ORIGIN_PAGE);
});

describe(EXAMPLES, () => {
  let nodes: ProcessCluster;
  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 3, ledger: true });
    await nodes.featureLevelRaised();
  });
  afterAll(() => nodes[Symbol.asyncDispose]());

  const textOf = (name: string): string => readFileSync(join(projectRoot, EXAMPLES, name), "utf8");

  async function expectOutput(runtime: readonly string[], name: string): Promise<void> {
    const variables = [`MUFAKAT_URL=${nodes.url("node1")}`, `MUFAKAT_GENESIS=${nodes.genesis}`];
    const stated = statedOutput(textOf(name), "js").map(matching);
    expect(stated).not.toBeEmpty();
    writeFileSync(join(folder.path, EXAMPLES, name), patient(textOf(name)));
    expect(await linesOf([...variables, ...runtime], join(EXAMPLES, name))).toEqual(stated);
  }

  describe.each(readdirSync(join(projectRoot, EXAMPLES)).filter((name) => name.endsWith(".mjs")))("%s", (name) => {
    test("is short", () => {
      expect(textOf(name).trimEnd().split("\n").length).toBeLessThanOrEqual(name === "order-service.mjs" ? 59 : 20);
    });
    test("prints what it states under Bun", () => expectOutput(runtimes.Bun, name));
    test("prints what it states under Node", () => expectOutput(runtimes.Node, name));
  });

  test.each(developerPages().filter((path) => codeBlocks(readPage(path), "js").length > 0))(
    "the code in %s prints what it states",
    (path) => runPage(nodes, path),
  );

  test("one runs under Deno", () => expectOutput([...deno, "--allow-env", "--allow-net=127.0.0.1"], "lock.mjs"));
});

describe("the in-memory cluster", () => {
  const examples = docstringExamples();
  beforeAll(async () => {
    const program = join(folder.path, "docstrings.ts");
    writeFileSync(program, await programOf(examples));
    // The tour imports helpers of the tests, so both programs are bundled.
    const entrypoints = [program, join(projectRoot, "test/support/programs/memory-tour.ts")];
    await Bun.build({
      entrypoints,
      outdir: folder.path,
      naming: "[name].js",
      target: "node",
      external: ["mufakat", "mufakat/*", "bullmq", "socket.io"],
    });
  });

  test.each(["Bun", "Node", "Deno"] as const)("runs every @example under %s", async (runtime) => {
    expect(examples).not.toBeEmpty();
    // BullMQ reads the environment as it loads.
    const command = runtime === "Deno" ? [...deno, "--allow-env"] : runtimes[runtime];
    expect(await linesOf(command, "docstrings.js")).toEqual(examples.map(({ place }) => `ok ${place}`));
  });

  test("passes the unit tests of the order saga", async () => {
    const lines = await linesOf(["node", "--test", "--test-reporter=tap"], join(EXAMPLES, "saga/orders.test.mjs"));
    expect(lines).toContain("# pass 6");
  });

  test.each(["Node", "Deno"] as const)(
    "fires schedules, keeps long histories and leaves no timer under %s",
    async (runtime) => {
      expect(await linesOf(runtimes[runtime], "memory-tour.js")).toEqual(["done"]);
    },
  );
});
