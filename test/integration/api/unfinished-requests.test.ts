/** HTTP requests that their client or their node ends early. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { connect } from "node:net";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

let nodes: ProcessCluster;

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
});

afterAll(() => nodes[Symbol.asyncDispose]());

async function ask(path: string, init?: RequestInit): Promise<[number, string]> {
  const response = await fetch(nodes.url("node1") + path, init);
  return [response.status, await response.text()];
}

const metrics = async (): Promise<string> => (await ask("/metrics"))[1];

/** The scrape itself is in flight too. */
async function untilInFlight(count: number): Promise<void> {
  const line = new RegExp(`^mufakat_\\w*requests_in_flight ${count + 1}$`, "m");
  await eventually(async () => line.test(await metrics()), { what: `${count} requests in flight` });
}

test("a client that leaves during its upload is no server error", async () => {
  const { hostname, port } = new URL(nodes.url("node1"));
  const starts = [
    "Content-Length: 9\r\n\r\n1",
    "Content-Length: 900000\r\n\r\n1",
    "Transfer-Encoding: chunked\r\n\r\n1\r\n1\r\n",
  ];
  const sockets = ["POST /queue/q", "POST /cache/k", "PUT /cache/k"].flatMap((route) =>
    starts.map((start) => {
      const socket = connect(Number(port), hostname);
      socket.write(`${route} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n${start}`);
      return socket;
    }),
  );
  await untilInFlight(sockets.length);
  for (const socket of sockets) socket.destroy();
  await untilInFlight(0);
  const counted = (await metrics()).match(/(?<=^mufakat_http_requests_total.*"\/(queue|cache)\/.*)status=.*/gm);
  expect([...counted!]).toEqual(Array(3).fill('status="499"} 3'));
});

test("a stopping node answers the requests that wait", async () => {
  const sqs = (action: string, input: object) =>
    ask("/", { method: "POST", headers: { "x-amz-target": `AmazonSQS.${action}` }, body: JSON.stringify(input) });
  const acquire = (owner: string) => ask(`/lock/x?owner=${owner}&timeout=30`, { method: "POST" });
  const [, created] = await sqs("CreateQueue", { QueueName: "s", Attributes: { ReceiveMessageWaitTimeSeconds: "20" } });
  expect(await acquire("alice")).toEqual([200, expect.any(String)]);
  const waits = [ask("/queue/q?wait=20"), sqs("ReceiveMessage", JSON.parse(created) as object), acquire("bob")];
  await untilInFlight(waits.length);
  const [replies] = await Promise.all([Promise.all(waits), nodes.stop("node1")]);
  expect(replies).toEqual([
    [200, expect.stringContaining('"empty"')],
    [200, "{}"],
    [504, expect.stringContaining("This node is stopping")],
  ]);
});
