import { expect, test } from "bun:test";
import { join } from "node:path";
import { writeGenesis } from "../../../../src/node/server/features/ledger/genesis.ts";
import { eventually } from "../../../support/eventually.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { projectRoot } from "../../../support/source-files.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

const RECORD_MODULES = `process.on("exit", () =>
  require("node:fs").writeFileSync(__dirname + "/modules.json", JSON.stringify(Object.keys(require.cache))));`;

/** Asks a ledger node to misbehave. The node runs in its own process, because other tests load the simulator here. */
async function misbehave(...flags: string[]) {
  using temporary = temporaryDirectory();
  const path = (name: string): string => join(temporary.path, name);
  const [port = 0, peerPort = 0] = freePorts(2);
  writeGenesis(temporary.path, "test", new Map([["node1", { host: "127.0.0.1", port: peerPort }]]));
  await Bun.write(path("record.cjs"), RECORD_MODULES);
  const command = [
    ...[process.execPath, "--preload", path("record.cjs"), join(projectRoot, "src/main.ts"), "serve", "--id", "node1"],
    ...["--listen", `127.0.0.1:${port}`, "--peer-listen", `127.0.0.1:${peerPort}`, "--data", path("data")],
    ...["--genesis", path("genesis.json"), "--secrets", path("node1.secrets.json"), ...flags],
  ];
  await using node = Bun.spawn(command, { env: {}, stdout: "ignore", stderr: "ignore" });
  const url = `http://127.0.0.1:${port}`;
  const isReady = async () => (await fetch(`${url}/readyz`).catch(() => undefined))?.status === 200;
  await eventually(isReady, { what: "a ready node", deadlineMs: 30_000 });
  const { status } = await fetch(`${url}/pbft/simulate-byzantine`, { method: "POST" });
  node.kill();
  await node.exited;
  const modules = (await Bun.file(path("modules.json")).json()) as string[];
  return { status, loadsAdversaries: modules.includes(join(projectRoot, "src/sim/ledger/adversary/library.ts")) };
}

test("a node does not load the simulated adversaries by default", async () => {
  expect(await misbehave()).toEqual({ status: 403, loadsAdversaries: false });
});

test("a node started with --chaos loads the adversaries and can misbehave", async () => {
  expect(await misbehave("--chaos")).toEqual({ status: 200, loadsAdversaries: true });
});
