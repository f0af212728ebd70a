/** Follows the sections of the runbook about nodes that run but are degraded. */
import { expect, test } from "bun:test";
import { connect as dial } from "node:net";
import { connect } from "../../../src/library/client/index.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { success } from "../../support/cluster/node-client.ts";
import { defaultProgram, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { follow } from "../../support/docs/runbook/page.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";

async function run(command: string, url: string): Promise<string> {
  return (await cli([...command.split(" ").slice(1), "--url", url])).stdout;
}

/** Sends long polls on a socket each, and collects the replies. */
function flood(url: string, count: number) {
  const { hostname, port } = new URL(url);
  const replies: string[] = [];
  const sockets = Array.from({ length: count }, () => {
    const socket = dial(Number(port), hostname).on("error", () => {});
    socket.write("POST /queue/empty/receive?wait=60 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n");
    return socket.once("data", (data) => replies.push(String(data)));
  });
  return { replies, [Symbol.dispose]: () => sockets.forEach((socket) => socket.destroy()) };
}

test.if(has("linux"))(
  "2,000 long polls under ulimit -n 1024 harm neither connected clients nor health checks",
  async () => {
    const program = ["sh", "-c", 'ulimit -n 1024 && exec "$@"', "sh", ...defaultProgram()];
    await using cluster = await ProcessCluster.start({ size: 1, program });
    const url = cluster.url("node1");
    const client = connect(url);
    const work = async (): Promise<void> => {
      await client.withLock("report", () => client.queue("orders").publish("x".repeat(500_000)));
    };
    try {
      await work();
      success(await cluster.client("node1").acquire("held", { owner: "a", ttl: 600 }));
      using polls = flood(url, 2_000);
      // This also makes the log open further segments.
      for (let round = 0; round < 100; round++) await work();
      await eventually(() => polls.replies.length >= 2_000 - 768, { what: "the surplus polls are refused" });
      expect(polls.replies.filter((reply) => !/^HTTP\/1.1 429.*spareDescriptors/s.test(reply))).toEqual([]);
      const acquire = (lock: string) =>
        fetch(`${url}/lock/${lock}?owner=a&ttl=600`, { method: "POST", keepalive: false });
      expect((await acquire("held")).status).toBe(200);
      for (const path of ["/healthz", "/readyz", "/metrics"]) {
        expect((await fetch(url + path, { keepalive: false })).status).toBe(200);
      }
      await follow("Out of file descriptors", async (section) => {
        expect(await run(section.command("mufakat status"), url)).toContain("node1 refuses new waits");
      });
    } finally {
      await client.close();
    }
    const lines = cluster.node("node1").output.trim().split("\n");
    expect(lines.map((line) => JSON.parse(line).msg).filter((text) => text.includes("descriptors"))).toHaveLength(1);
  },
);

test("status names both ends of a cut link, and an operator's transfer to one of them does not last", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, proxied: true });
  await cluster.featureLevelRaised();
  const url = cluster.url("node3");
  const until = (what: string, probe: () => Promise<boolean>) =>
    eventually(probe, { what, deadlineMs: 60_000, intervalMs: 300 });
  const isLedByThird = async () => (await cluster.root("node3"))?.role === "leader";
  cluster.blockOneWay("node1", "node2");
  cluster.blockOneWay("node2", "node1");
  await follow("A node is unhealthy and avoids leading", async (section) => {
    await until("both verdicts", async () => {
      const status = await run(section.command("mufakat status"), url);
      return ["node1", "node2"].every((id) => status.includes(`${id} is unhealthy and avoids leading: its link to`));
    });
    await until("the third node leads", isLedByThird);
    const term = (await cluster.root("node3"))!.term;
    await run(`${section.command("cluster transfer")} node1`, url);
    await until("it leads again", async () => (await isLedByThird()) && (await cluster.root("node3"))!.term > term);
  });
}, 240_000);
