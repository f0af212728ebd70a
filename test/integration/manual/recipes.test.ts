/** Runs Prometheus and nginx with the manual's configurations. Only addresses and directories are replaced. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/library/client/connect.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { projectRoot } from "../../support/source-files.ts";
import { has } from "../../support/needs.ts";

const SITE = "locks.example.com";
const SLOW = { deadlineMs: 60_000, intervalMs: 100 };
let nodes: ProcessCluster;
let address: string;

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1, secure: true, flags: ["--hosts", SITE], startOnly: [] });
  // The client port presents the certificate of a pod.
  const pods = join(nodes.directory, "pods");
  for (const name of ["ca.pem", "ca.key"]) cpSync(join(nodes.keys, name), join(pods, name));
  expect(await cli(["certs", "issue", "mufakat-0", "--dir", pods, "--kubernetes", "default/mufakat"])).toMatchObject({
    code: 0,
  });
  const file = join(pods, "mufakat-0.tls.pem");
  nodes.startNode("node1", { "--client-cert": file, "--client-key": file });
  await nodes.ready("node1");
  address = new URL(nodes.url("node1")).host;
}, 120_000);
afterAll(() => nodes[Symbol.asyncDispose]());

/** The first block of code in a page that has this language and contains the text. */
function recipe(page: string, language: string, text: string = ""): string {
  const blocks = readFileSync(join(projectRoot, "docs/operating", page), "utf8").matchAll(/^```(\w*)\n(.*?)^```/gms);
  const found = [...blocks].find((block) => block[1] === language && block[2]!.includes(text));
  if (found === undefined) throw new Error(`${page} has no ${language} block with "${text}"`);
  return found[2]!;
}

function folderWithCa(name: string): string {
  const folder = join(nodes.directory, name);
  mkdirSync(folder);
  cpSync(nodes.caFile, join(folder, "ca.pem"));
  return folder;
}

test.if(has("prometheus")).each(["static_configs", "dns_sd_configs"])(
  "Prometheus scrapes a node with the job that has %s",
  async (discovery) => {
    const folder = folderWithCa(discovery);
    const file = join(folder, "prometheus.yaml");
    const reader = await nodes.client("node1").call<{ token: string }>("POST", "/tokens?role=reader");
    writeFileSync(join(folder, "reader.token"), `${success(reader).token}\n`);
    cpSync(join(projectRoot, "deploy/monitoring/alerts.yaml"), join(folder, "alerts.yaml"));
    const text = recipe("monitor.md", "yaml", discovery);
    writeFileSync(file, text);
    expect(await runCommand(["promtool", "check", "config", file])).toMatchObject({ code: 0 });

    const written = Bun.YAML.parse(text) as { scrape_configs: [object] };
    const job = { ...written.scrape_configs[0], dns_sd_configs: [], static_configs: [{ targets: [address] }] };
    writeFileSync(file, JSON.stringify({ ...written, scrape_configs: [{ ...job, scrape_interval: "1s" }] }));
    const listen = `127.0.0.1:${freePorts(1)[0]}`;
    const flags = [`--config.file=${file}`, `--storage.tsdb.path=${folder}/data`, `--web.listen-address=${listen}`];
    await using _prometheus = Bun.spawn(["prometheus", ...flags], { stderr: "ignore" });
    const found = async (query: string): Promise<object[]> => {
      const reply = await fetch(`http://${listen}/api/v1/query?query=${encodeURIComponent(query)}`);
      return ((await reply.json()) as { data: { result: object[] } }).data.result;
    };
    await eventually(async () => (await found("mufakat_build_info")).length > 0, { ...SLOW, what: "a scrape" });
    expect(await found(recipe("secure.md", "promql"))).toEqual([]);
  },
);

test.if(has("nginx"))("nginx passes HTTP and the connection to a verified node", async () => {
  const folder = folderWithCa("nginx");
  cpSync(join(nodes.keys, "node1.tls.pem"), join(folder, "site.pem"));
  cpSync(join(nodes.keys, "node1.tls.pem"), join(folder, "site.key"));
  const listen = `127.0.0.1:${freePorts(1)[0]}`;
  const site = recipe("proxies.md", "nginx")
    .replaceAll(/10\.0\.0\.\d:8001/g, address)
    .replaceAll("/etc/nginx", folder)
    .replace("listen 443", `listen ${listen}`);
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((use) => `${use}_temp_path ${use};`);
  const whole = `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths.join(" ")}\n${site}}`;
  writeFileSync(join(folder, "nginx.conf"), whole);
  await using _nginx = Bun.spawn(["nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr"], { stderr: "inherit" });
  const url = `https://${listen}`;
  const init = { tls: { ca: nodes.ca, serverName: "localhost" }, headers: { host: SITE, origin: `https://${SITE}` } };
  await eventually(async () => (await fetch(`${url}/readyz`, init)).ok, { ...SLOW, what: "nginx" });
  for (const transport of ["http", "connection"] as const) {
    await using cluster = connect(url, { ...nodes.credentials, transport, discover: false });
    expect(await cluster.withLock("a/b", (lock) => lock.name)).toBe("a/b");
    const value = "x".repeat(1_000_000);
    await cluster.cache(transport).set(value);
    expect(await cluster.cache(transport).get()).toBe(value);
  }
});
