/** Sets up a cluster beyond loopback as an operator does, with one network namespace per node. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { NamespaceNetwork } from "../../support/cluster/namespace-network.ts";
import { cleanEnvironment, defaultProgram } from "../../support/cluster/process-cluster.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { has } from "../../support/needs.ts";

const MEMBERS = ["node1", "node2", "node3"];
const WITH_STRANGER = [...MEMBERS, "node4"];
const CLIENT = `
  const { connect } = await import(process.argv[2]);
  const cluster = connect();
  console.log(await cluster.withLock("orders", () => "held").catch((error) => error.outcome + ": " + error.message));
  await cluster.close();`;

describe.if(has("namespaces"))("three nodes in network namespaces", () => {
  let directory: ReturnType<typeof temporaryDirectory>;
  let network: NamespaceNetwork;
  const processes: Bun.Subprocess[] = [];
  const at = (...names: string[]) => join(directory.path, ...names);
  const text = (...names: string[]) => readFileSync(at(...names), "utf8");
  const url = () => `https://${network.host("node1")}:8001`;
  const peers = (ids: string[]) => ids.map((id) => `${id}=${network.peerAddress(id, 9001)}`).join(",");
  const mufakat = (...inputs: string[]) => runCommand([...defaultProgram(), ...inputs]);
  const as = (role: string) => ["--url", url(), "--ca", at("keys/ca.pem"), "--token-file", at("keys", `${role}.token`)];
  const until = (what: string, probe: () => boolean | Promise<boolean>) =>
    eventually(probe, { deadlineMs: 60_000, intervalMs: 100, what });
  const get = (path: string) =>
    fetch(url() + path, {
      tls: { ca: text("keys/ca.pem") },
      headers: { authorization: `Bearer ${text("keys/admin.token").trim()}` },
    });

  function serve(id: string, ...flags: string[]): void {
    const own = ["serve", "--id", id, "--data", at(id, "data"), "--listen", `${network.host(id)}:8001`, ...flags];
    processes.push(
      Bun.spawn([...network.programAt(id, defaultProgram()), ...own], {
        env: cleanEnvironment(),
        stdout: Bun.file(at(`${id}.log`)),
      }),
    );
  }

  beforeAll(async () => {
    directory = temporaryDirectory();
    network = new NamespaceNetwork(WITH_STRANGER.map((id) => ({ id, peerPort: 9001 })));
    expect(await mufakat("init", at("keys"), "--nodes", peers(MEMBERS))).toMatchObject({ code: 0 });
    for (const id of MEMBERS) {
      for (const name of ["genesis.json", "access.json", `${id}.secrets.json`, `${id}.tls.pem`])
        cpSync(at("keys", name), at(id, name));
      serve(id, "--genesis", at(id, "genesis.json"), "--secrets", at(id, `${id}.secrets.json`));
    }
    await until("node1 to be ready", async () => (await get("/readyz")).ok);
    for (const role of ["reader", "writer"]) {
      const created = await mufakat("token", "create", "--role", role, ...as("admin"));
      expect(created).toMatchObject({ code: 0 });
      writeFileSync(at("keys", `${role}.token`), created.stdout, { mode: 0o600 });
    }
    await Bun.build({
      entrypoints: [join(projectRoot, "src/library/client/node.ts")],
      outdir: at(),
      naming: "client.mjs",
      target: "node",
    });
    writeFileSync(at("main.mjs"), CLIENT);
  }, 120_000);

  afterAll(async () => {
    for (const child of processes) child.kill("SIGKILL");
    await Promise.all(processes.map(({ exited }) => exited));
    network.close();
    directory[Symbol.dispose]();
  });

  test.each([
    ["Bun", process.execPath],
    ["Node", "node"],
  ])("serve a client under %s only with the CA and a token", async (_, runtime) => {
    const run = async (...variables: string[]) => {
      const { stdout, stderr } = await runCommand([
        "env",
        `MUFAKAT_URL=${url()}`,
        ...variables,
        runtime,
        at("main.mjs"),
        at("client.mjs"),
      ]);
      return stdout + stderr;
    };
    const [ca, token] = [`NODE_EXTRA_CA_CERTS=${at("keys/ca.pem")}`, `MUFAKAT_TOKEN=${text("keys/writer.token")}`];
    expect(await run(ca, token)).toBe("held\n");
    expect(await run(token)).toMatch(/^definite: .*NODE_EXTRA_CA_CERTS/);
    expect(await run(ca)).toMatch(/^definite: .*token/);
  });

  test("refuse a fourth node without a certificate, and show it in the log and the metrics", async () => {
    serve("node4", "--insecure", "--peers", peers(WITH_STRANGER));
    await until("a logged refusal", () => /"code":"plain".*refused a peer/.test(text("node1.log")));
    expect(await (await get("/metrics")).text()).toMatch(/^mufakat_peer_refusals_total\{reason="plain"\} [1-9]/m);
    const status = await mufakat("status", "--json", ...as("reader"));
    expect(JSON.parse(status.stdout).nodes).toMatchObject(MEMBERS.map((id) => ({ node_id: id, reachable: true })));
  });

  test("let a reader list locks, but not take one", async () => {
    const listed = await mufakat(
      "lock",
      "run",
      "billing",
      ...as("writer"),
      "--",
      ...defaultProgram(),
      "lock",
      "ls",
      ...as("reader"),
    );
    expect(listed).toMatchObject({ code: 0, stdout: expect.stringContaining("billing") });
    const refused = await mufakat("lock", "run", "billing", ...as("reader"), "--", "echo", "ran");
    expect(refused).toMatchObject({ stdout: "", stderr: expect.stringContaining("writer") });
    expect(refused.code).not.toBe(0);
  });

  test("keep an audit log that fails verification once it is edited", async () => {
    cpSync(at("node1/data/audit"), at("copy/audit"), { recursive: true });
    const verify = () =>
      mufakat("audit", "verify", "--id", "node1", "--data", at("copy"), "--genesis", at("keys/genesis.json"));
    expect(await verify()).toMatchObject({ code: 0 });
    for (const name of readdirSync(at("copy/audit"))) {
      writeFileSync(at("copy/audit", name), text("copy/audit", name).replace("tokens.create", "tokens.revoke"));
    }
    expect(await verify()).toMatchObject({ code: 65 });
  });
});
