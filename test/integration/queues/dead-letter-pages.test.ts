import { expect, test } from "bun:test";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { has } from "../../support/needs.ts";
import { executableOf, lastRelease } from "../../support/releases/releases.ts";

const queue = "failing";
const NUMBERS = Array.from({ length: 10 }, (_, i) => i);

async function makeDeadLetters(cluster: Cluster): Promise<void> {
  await cluster.queue(queue).configure({ maxDeliveries: 1 });
  await cluster.queue(queue).publishBatch(NUMBERS.map((data) => ({ data })));
  const { messages } = await cluster.call("queues.receiveBatch", { queue, max: NUMBERS.length });
  for (const { ack_token } of messages) await cluster.call("queues.nack", { ack_token });
}

/** Reads three dead letters at a time, from each node in turn. @param redriven how many of each page's last to redrive */
async function listInPages(nodes: ProcessCluster, ids: readonly string[], redriven: number): Promise<number[]> {
  const listed: number[] = [];
  let after: string | undefined;
  for (let turn = 0; turn === 0 || after !== undefined; turn++) {
    expect(turn).toBeLessThan(NUMBERS.length);
    const client = nodes.client(ids[turn % ids.length]!);
    const query = after === undefined ? "" : `&after=${after}`;
    const { body } = await client.call<Page>("GET", `/queue/${queue}/dead?limit=3${query}`);
    listed.push(...body.messages.map(({ data }) => data));
    for (const { id } of body.messages.toReversed().slice(0, redriven))
      await client.call("POST", `/queue/${queue}/messages/${id}/redrive`);
    after = body.next;
  }
  return listed;
}

interface Page {
  readonly messages: readonly { readonly id: string; readonly data: number }[];
  readonly next?: string;
}

test("every dead letter is listed once, although the last of each page is redriven", async () => {
  await using nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
  await using cluster = connect(nodes.url("node1"));
  await makeDeadLetters(cluster);
  expect(await listInPages(nodes, nodes.ids, 1)).toEqual(NUMBERS);
});

test.if(has("history"))(
  "nodes of the last release and of this version continue each other's pages",
  async () => {
    const earlier = executableOf(lastRelease);
    await using nodes = await ProcessCluster.start({ size: 3, startOnly: ["node1", "node2"] });
    nodes.program = [earlier];
    nodes.startNode("node3");
    await nodes.ready("node3");
    await using cluster = connect(nodes.url("node1"));
    await makeDeadLetters(cluster);
    expect(await listInPages(nodes, ["node1", "node3"], 0)).toEqual(NUMBERS);
    expect(await listInPages(nodes, ["node1", "node2"], 3)).toEqual(NUMBERS);
  },
  120_000,
);
