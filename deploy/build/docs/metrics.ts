import { join } from "node:path";
import { connect } from "../../../src/library/client/connect.ts";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { tlsFileName } from "../../../src/node/server/plumbing/base/configuration.ts";
import { nodeSettings } from "../../../src/node/settings/definitions.ts";
import { ProcessCluster, sourceProgram } from "../../../test/support/cluster/process-cluster.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { freePorts } from "../../../test/support/free-ports.ts";
import { samplesOf } from "../../../test/support/telemetry/metrics-text.ts";
import { MockCollector } from "../../../test/support/telemetry/mock-collector.ts";
import { code, generatedFrom, table } from "./markdown.ts";
import { failJob } from "../../../test/support/jobs/sample-jobs.ts";

/** A metric belongs to the first section whose pattern matches its name. */
const SECTIONS: readonly (readonly [title: string, names: RegExp, text?: string])[] = [
  [
    "Requests",
    /^mufakat_(requests?|http|connections|limit|trace)_?/,
    "An operation's series appear with its first request. Sum them over nodes. `transport` is `http`, or `connection` for WebSocket.",
  ],
  [
    "Locks",
    /^mufakat_(lock|semaphores|sessions|fences|lease)/,
    "Every node reports the replicated state, so take the `max`.",
  ],
  [
    "Queues",
    /^mufakat_queue/,
    `**Aggregate the series by queue with \`max by (queue)\`, never \`sum\`.** A shard's leader reports its queues, so their series
move between nodes. With Redis, every node reports the same queues. A token with grants sees only its own queues among those
reported. The message totals without a label cover the embedded store, where each replica counts its own copy.

A node reports at most \`--metrics-queues\` queues (default ${nodeSettings.metricsQueues.default}; 0 turns these series off). Beyond that it picks in turn the queues with the
oldest ready message, the most live messages and the most dead letters, and \`mufakat_queues_omitted\` counts the rest. If you
scale workers on a backlog, keep that count at 0.

To choose, a node *surveys* its queues. Only a scrape starts a survey, which on Redis costs one script call per queue. After a
failed survey the node reports no queues.

| queues | survey | figures |
|---|---|---|
| up to 100 | each scrape waits for one, for at most 250 ms | current |
| more, embedded | in the background, at most every 10 s; only the first scrape waits | current, for the last survey's choice |
| more, in Redis | the same | as old as \`mufakat_queue_survey_age_seconds\` |`,
  ],
  [
    "Push",
    /^mufakat_push/,
    "A shard's leader sends its queues' messages to their webhooks, so their series move between nodes. `result` is `acked`, `failed`, `throttled`, `unanswered` or `unsent`. `mufakat_push_stall_seconds` has the label `queue`.",
  ],
  ["Rate limits", /^mufakat_rate_limit/, "Sum them over nodes. `result` is `allowed` or `refused`."],
  [
    "Jobs",
    /^mufakat_job/,
    "`queue` is `PREFIX:NAME`. Job queues are reported and chosen as queues are, so aggregate them with `max` too.",
  ],
  [
    "Topics",
    /^mufakat_topic/,
    "Sum the series without a label over nodes. A shard's leader reports its topics that have subscriptions, so aggregate those with `max by (topic)`. Beyond `--metrics-queues` of them, a node reports the fullest.",
  ],
  [
    "Stores",
    /^mufakat_store/,
    "Sum the series without the label `store` over nodes, except `mufakat_stores_fill_ratio`. A shard's leader reports its stores that have waiting effects, so aggregate those with `max by (store)`. Beyond `--metrics-queues` of them, a node reports those whose effects have waited longest.",
  ],
  [
    "Cache",
    /^mufakat_cache/,
    "`step` is `local_hit`, `remote_fill`, `ownership_transfer` or `invalidation_round`. Invalidations are frequent when several nodes write the same keys.",
  ],
  [
    "Redis",
    /^mufakat_redis/,
    "`store` is `queues` or `cache`. Each node reports its own view. `mufakat status` describes any problems.",
  ],
  ["Ledger", /^mufakat_ledger/],
  ["Backups", /^mufakat_backup/, "Every node reports the replicated state, so take the `max`."],
  ["Security", /^mufakat_(access|token|insecure|audit|ca_|certificate|client_certificate|peer_refusals)/],
  [
    "Replication",
    /^mufakat_(raft|replica|shard|repair|snapshot|state|feature|group|configuration|members|peer|operations)/,
    "The `group` label names the control group or a queue shard.",
  ],
  ["Process and disk", /./],
];

/** Each subsystem declares its metrics while it is scraped, so this scrapes a node that has every feature in use. */
async function scrapeEverything(): Promise<string> {
  await using collector = new MockCollector();
  // The node declares all metrics of Redis even if it cannot reach the server.
  const flags = ["--otlp-endpoint", collector.url, "--cache-store", "redis", "--redis", `127.0.0.1:${freePorts(1)[0]}`];
  await using nodes = await ProcessCluster.start({
    size: 1,
    program: sourceProgram,
    ledger: true,
    peerTls: "require",
    tokens: "require",
    flags,
    startOnly: [],
  });
  const pem = join(nodes.keys, tlsFileName("node1"));
  nodes.startNode("node1", {
    "--client-tls": "accept",
    "--tls-port": String(freePorts(1)[0]),
    "--client-cert": pem,
    "--client-key": pem,
  });
  await nodes.ready("node1");
  await using cluster = connect(nodes.url("node1"), { transport: "http", token: nodes.adminToken });
  await cluster.call("tokens.create", { role: "reader", expires: 3600 });
  await cluster.queue("example").configure({ maxMessages: 10 });
  await cluster.queue("example").publish(1);
  await failJob(cluster, "example", "", "");
  const scrape = async (): Promise<string | false> => {
    const text = await (
      await fetch(`${nodes.url("node1")}/metrics`, { headers: bearerHeaders(nodes.adminToken) })
    ).text();
    return text.includes('queue="example"') && text.includes('queue="bull:example"') && text;
  };
  return await eventually(scrape, { what: "the series of a queue" });
}

export async function metricsPage(): Promise<string> {
  const text = await scrapeEverything();
  const samples = samplesOf(text);
  const families = [...text.matchAll(/^# HELP (\w+) (.*)\n# TYPE \w+ (\w+)$/gm)]
    .map(([, name = "", help = "", type = ""]) => {
      const sample = samples.find((each) => each.name === (type === "histogram" ? `${name}_count` : name));
      const labels = Object.keys(sample?.labels ?? {}).map(code);
      return {
        name,
        section: SECTIONS.find(([, names]) => names.test(name)),
        cells: [code(name), type, labels.join(", "), help],
      };
    })
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const sections = SECTIONS.flatMap((section) => {
    const [title, , ...prose] = section;
    const rows = families.filter((family) => family.section === section).map(({ cells }) => cells);
    return [`## ${title}`, table(["metric", "type", "labels", "meaning"], rows), ...prose];
  });
  return `# Metrics

${generatedFrom("the `HELP` and `TYPE` lines of a running node")}

Each node serves these at \`/metrics\`; [monitoring](../operating/monitor.md) shows how to scrape them. A node omits the metrics of a
feature that it does not use, such as the ledger or TLS.

\`Accept\` or \`?format=\` chooses \`prometheus\` (the default), \`openmetrics\` or \`json\`. JSON has no histograms and no series by queue.

${sections.join("\n\n")}
`;
}
