/** What the executable of each other platform must do. */
import { expect } from "bun:test";
import { join } from "node:path";
import { buildExecutable } from "../../../deploy/build/executable.ts";
import { type Target, targets } from "../../../deploy/build/targets.ts";
import { connect } from "../../../src/library/client/index.ts";
import { cleanEnvironment, type ClusterOptions, ProcessCluster } from "../cluster/process-cluster.ts";
import { codeBlocks, missing, readPage, withPorts } from "../docs/manual.ts";
import { eventually } from "../eventually.ts";
import { projectRoot } from "../source-files.ts";

/** An emulated node is many times slower, above all while it compiles its code. */
const SLOW_NODES = ["--heartbeat-ms", "500", "--election-timeout-ms", "5000"];
const DEADLINE_MS = 180_000;

export function targetNamed(name: string): Target {
  return targets.find((target) => target.name === name)!;
}

/** @returns the executable's path */
export function buildFor(target: Target): string {
  const outfile = `dist/platforms/mufakat-${target.name}${target.os === "win32" ? ".exe" : ""}`;
  buildExecutable({ entry: "src/main.ts", outfile, target });
  return join(projectRoot, outfile);
}

/** Three nodes run the README's program, lose their leader, and keep a confirmed message when all are killed. */
export async function checkFirstRun(options: Pick<ClusterOptions, "program" | "launcher">): Promise<void> {
  await using nodes = await ProcessCluster.start({
    ...options,
    size: 3,
    ledger: true,
    flags: SLOW_NODES,
    startOnly: [],
  });
  const startAll = async (): Promise<void> => {
    for (const id of nodes.ids) nodes.startNode(id);
    for (const id of nodes.ids) await nodes.ready(id, DEADLINE_MS);
  };
  await startAll();
  await nodes.featureLevelRaised();
  await runReadme(nodes.nodes.map(({ clientPort }) => clientPort));

  const leader = await nodes.leader();
  await nodes.kill(leader);
  await nodes.leader(nodes.others(leader), DEADLINE_MS);
  const urls = nodes.ids.map((id) => nodes.url(id));
  {
    await using cluster = connect(urls);
    expect(await cluster.withLock("after", () => "held")).toBe("held");
    await cluster.queue("kept").publish({ id: 7 });
  }

  await Promise.all(nodes.others(leader).map((id) => nodes.kill(id)));
  await startAll();
  await using cluster = connect(urls);
  const received: unknown[] = [];
  cluster.queue("kept").work((message) => void received.push(message));
  await eventually(() => received.length > 0, { what: "the confirmed message", deadlineMs: DEADLINE_MS });
  expect(received).toEqual([{ id: 7 }]);
}

async function runReadme(ports: readonly number[]): Promise<void> {
  const { code, shown } = codeBlocks(readPage("README.md"), "js")[0]!;
  // Inside the checkout, "mufakat" names the package itself.
  const command = ["node", "--input-type=module", "-e", withPorts(code, ports)];
  await using program = Bun.spawn(command, { cwd: projectRoot, env: cleanEnvironment(), timeout: DEADLINE_MS });
  let output = "";
  for await (const text of program.stdout.pipeThrough(new TextDecoderStream())) {
    output += text;
    if (missing(output, shown) === undefined) break;
  }
  expect(missing(output, shown), output).toBeUndefined();
}
