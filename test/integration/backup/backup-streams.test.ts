/** Tests backups through pipes and across nodes, on four nodes with TLS and tokens. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkBackup } from "../../../src/node/offline/restore-backup.ts";
import { writeCertificates } from "../../../src/node/server/plumbing/tls/key-directory.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { type CommandRun, runCommand } from "../../support/cli/run-command.ts";

/** The results of the whole backups in a node's audit log. */
async function auditedBackups(nodes: ProcessCluster, id: string): Promise<string[]> {
  const { stdout } = await cli(["audit", "tail", "--lines", "1000", "--data", nodes.node(id).dataDirectory]);
  return [...stdout.matchAll(/cluster\.backup .*: (\w+) {2}\{\}/g)].map(([, result]) => result!);
}

function access(nodes: ProcessCluster, ids: readonly string[], ca: string = nodes.caFile): string[] {
  const urls = ids.map((id) => nodes.url(id)).join();
  return ["--url", urls, "--ca", ca, "--token-file", join(nodes.directory, "admin.token")];
}

/** Repeats a backup until its result fits, because shards need a moment to move and to elect leaders. */
function backupUntil(run: () => Promise<CommandRun>, fits: (run: CommandRun) => boolean): Promise<CommandRun> {
  let last: CommandRun | undefined;
  const what = (): string => `a fitting backup, but got ${JSON.stringify(last)}`;
  return eventually(async () => fits((last = await run())) && last, { deadlineMs: 60_000, intervalMs: 250, what });
}

describe("backup - with the first node down", () => {
  let nodes: ProcessCluster;
  /** @param rest follows the command in a shell */
  const piped = (rest: string): Promise<CommandRun> => {
    const command = [...nodes.program, "backup", "-", "--json", ...access(nodes, nodes.ids)];
    return runCommand(["bash", "-c", `set -o pipefail; cd "$0"; "$@" ${rest}`, nodes.directory, ...command]);
  };
  const audited = async (): Promise<string[]> =>
    (await Promise.all(nodes.runningIds.map((id) => auditedBackups(nodes, id)))).flat();
  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 4, secure: true });
    await nodes.featureLevelRaised();
    // The backup must exceed the buffers of a pipe and a socket.
    for (let i = 0; i < 24; i++) {
      const message = JSON.stringify("x".repeat(1_000_000));
      const published = await cli(["queue", "publish", `q${i}`, message, ...access(nodes, nodes.ids)]);
      expect(published.stderr).toBe("");
    }
    await nodes.kill("node1");
  });
  afterAll(() => nodes[Symbol.asyncDispose]());

  test("sends only the backup through the pipe, and is audited as ok", async () => {
    const { stderr } = await backupUntil(
      () => piped("| cat > piped"),
      ({ code }) => code === 0,
    );
    const file = join(nodes.directory, "piped");
    expect(JSON.parse(stderr)).toMatchObject({ file: "-", cluster: "test", bytes: readFileSync(file).length });
    await checkBackup({ file }, () => {});
    expect((await audited()).filter((result) => result === "ok")).toHaveLength(1);
  });

  test("fails if the reader goes away, and is audited as cancelled", async () => {
    const { code } = await backupUntil(
      () => piped("| head -c 100 > /dev/null"),
      ({ stderr }) => stderr.includes("the output takes no more data"),
    );
    expect(code).toBe(1);
    await eventually(async () => (await audited()).includes("cancelled"), { what: "the audit line" });
  });
});

test("a backup trusts the issuer of the node's --client-cert, and names a peer that has another", async () => {
  await using nodes = await ProcessCluster.start({ size: 4, secure: true, startOnly: [] });
  const hosts = new Map(nodes.ids.map((id) => [id, { host: "127.0.0.1", port: 1 }]));
  const company = join(nodes.directory, "company");
  const other = join(nodes.directory, "other");
  for (const issuer of [company, other]) await writeCertificates(issuer, issuer.slice(-5), hosts);
  const both = join(nodes.directory, "both.pem");
  writeFileSync(both, [company, other].map((issuer) => readFileSync(join(issuer, "ca.pem"), "utf8")).join(""));
  for (const id of nodes.ids) {
    const pem = join(id === "node4" ? other : company, `${id}.tls.pem`);
    // The others also trust node4, so that they can make a backup whichever shards it leads.
    const ca = id === "node4" ? {} : { "--ca": both };
    nodes.startNode(id, { "--client-cert": pem, "--client-key": pem, ...ca });
  }
  const backup = (...ids: string[]): Promise<CommandRun> =>
    cli(["backup", join(nodes.directory, "backup"), "--force", ...access(nodes, ids, both)]);

  const cause = /node[123] at https:\/\/127\.0\.0\.1:\d+ failed the TLS handshake: .*certificate.*--ca/;
  const failed = await backupUntil(
    () => backup("node4"),
    ({ stderr }) => cause.test(stderr),
  );
  expect(failed.code).toBe(69);
  await eventually(() => cause.test(nodes.node("node4").output), { what: "the cause in the node's log" });
  expect((await auditedBackups(nodes, "node4")).at(-1)).toBe("backup_failed");
  await backupUntil(
    () => backup("node4", "node1"),
    ({ code }) => code === 0,
  );

  await nodes.stop("node4");
  const pem = join(company, "node4.tls.pem");
  nodes.startNode("node4", { "--client-cert": pem, "--client-key": pem });
  await backupUntil(
    () => backup("node4"),
    ({ code }) => code === 0,
  );
});
