/** Runs three nodes with TLS, tokens and a ledger for pytest. Each line of its input is a command, which gets one line back. */
import { rmSync } from "node:fs";
import { createInterface } from "node:readline";
import { shardOf } from "../../src/core/ring/shard-of.ts";
import { connect, RawJson } from "../../src/library/client/index.ts";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { BullmqApp } from "../support/jobs/bullmq-app.ts";
import { createDatabase, postgresFolder } from "../support/postgres/postgres-server.ts";

const flags = ["--push-to", "http://127.0.0.1:*"];
await using nodes = await ProcessCluster.start({ size: 3, secure: true, ledger: true, flags });
await nodes.featureLevelRaised();
const urls = nodes.ids.map((id) => nodes.url(id));

/** Resumes and restarts the nodes, and waits until each can serve. */
async function heal(): Promise<void> {
  for (const { id, paused } of nodes.nodes) if (paused) nodes.signal(id, "SIGCONT");
  for (const id of nodes.ids) if (!nodes.runningIds.includes(id)) nodes.startNode(id);
  await Promise.all(nodes.ids.map((id) => nodes.ready(id)));
  await nodes.leader();
}

const commands: Record<string, (argument: string) => unknown> = {
  heal,
  leader: () => nodes.leader(),
  kill: (id) => nodes.kill(id),
  pause: (id) => nodes.signal(id, "SIGSTOP"),
  shardOf: (given) => shardOf(...(JSON.parse(given) as [string, number])),
  async recreate() {
    await Promise.all(nodes.ids.map((id) => nodes.kill(id)));
    for (const { id, dataDirectory } of nodes.nodes) {
      rmSync(dataDirectory, { recursive: true });
      rmSync(`${nodes.keys}/${id}.secrets.json.used`, { force: true });
    }
    rmSync(`${nodes.genesis}.created`, { force: true });
    await heal();
    await nodes.featureLevelRaised();
  },
  /** Creates a database in a folder. Returns the command that serves it, or nothing without PostgreSQL. */
  postgres(place) {
    const [folder, port] = JSON.parse(place) as [string, number];
    return postgresFolder() && createDatabase(folder, port);
  },
  /** Evaluates an expression with the JavaScript client as `cluster`. */
  async javascript(expression) {
    await using cluster = connect(urls, nodes.credentials);
    // oxlint-disable-next-line no-implied-eval -- the tests supply the text
    return await new Function("cluster", "RawJson", `return ${expression}`)(cluster, RawJson);
  },
  /** Runs the body of an async function with BullMQ's objects from `app`. */
  async bullmq(body) {
    await using app = new BullmqApp(connect(urls, nodes.credentials));
    // oxlint-disable-next-line no-implied-eval -- the tests supply the text
    return await new Function("app", `return (async () => { ${body} })()`)(app);
  },
};

const { adminToken: token, caFile: ca, genesis, program } = nodes;
console.log(
  JSON.stringify({ urls: Object.fromEntries(nodes.ids.map((id) => [id, nodes.url(id)])), token, ca, genesis, program }),
);
for await (const line of createInterface(process.stdin)) {
  const [name, argument] = JSON.parse(line) as [string, string];
  console.log(JSON.stringify((await commands[name]!(argument)) ?? null));
}
