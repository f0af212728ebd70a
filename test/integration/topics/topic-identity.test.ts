/** Events in SQS queues, and the limit on listeners, on a real node. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { BASE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { nodeLimits } from "../../../src/node/limits.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { postSqs } from "../../support/sqs/sqs-requests.ts";

const stack = new AsyncDisposableStack();
let url: string;
let cluster: Cluster;

beforeAll(async () => {
  const nodes = stack.use(await ProcessCluster.start({ size: 1 }));
  await nodes.featureLevelRaised();
  url = nodes.url("node1");
  cluster = stack.use(connect(url));
}, 120_000);
afterAll(() => stack.disposeAsync());

const node = { request: (path: string, init: RequestInit) => fetch(url + path, init) };
const sqs = (action: string, input: object) =>
  postSqs(node as never, { "x-amz-target": `AmazonSQS.${action}` }, JSON.stringify(input));

async function receive(QueueUrl: string) {
  const all = { AttributeNames: ["All"], MessageAttributeNames: ["All"] };
  return (
    (await sqs("ReceiveMessage", { QueueUrl, WaitTimeSeconds: 20, MaxNumberOfMessages: 10, ...all })).Messages ?? []
  );
}

test("a FIFO queue groups events by key, and one without a key by its topic", async () => {
  await sqs("CreateQueue", { QueueName: "orders.fifo", Attributes: { FifoQueue: "true" } });
  await cluster.topic("orders").subscribe("orders.fifo");
  await cluster.topic("orders").publishBatch([{ data: 1, key: "7" }, { data: 2 }]);
  const messages = await receive("orders.fifo");
  expect(messages.map(({ Attributes }) => Attributes?.["MessageGroupId"])).toEqual(["7", "orders"]);
});

test("an event waits for the queue's DelaySeconds", async () => {
  await sqs("CreateQueue", { QueueName: "later", Attributes: { DelaySeconds: "900" } });
  await cluster.topic("later").subscribe("later");
  await cluster.topic("later").publish(1);
  await eventually(async () => (await cluster.queue("later").stats()).published === 1, { what: "the message" });
  expect((await cluster.queue("later").stats()).delayed).toBe(1);
});

test("a message keeps its topic, key and time of first receive on its way to the dead-letter queue", async () => {
  const policy = { deadLetterTargetArn: "arn:aws:sqs:us-east-1:000000000000:dead", maxReceiveCount: 2 };
  await sqs("CreateQueue", { QueueName: "dead" });
  await sqs("CreateQueue", { QueueName: "mail", Attributes: { RedrivePolicy: JSON.stringify(policy) } });
  await cluster.topic("signups").subscribe("mail");
  await cluster.topic("signups").publish(1, { key: "ani" });
  const times = new Set<string | undefined>();
  for (const QueueUrl of ["mail", "mail", "dead"]) {
    const [message] = await receive(QueueUrl);
    times.add(message?.Attributes?.["ApproximateFirstReceiveTimestamp"]);
    expect(message?.MessageAttributes).toEqual({
      "mufakat.topic": { DataType: "String", StringValue: "signups" },
      "mufakat.key": { DataType: "String", StringValue: "ani" },
    });
    await sqs("ChangeMessageVisibility", { QueueUrl, ReceiptHandle: message?.ReceiptHandle, VisibilityTimeout: 0 });
  }
  expect([...times]).toEqual([expect.stringMatching(/^\d{13}$/)]);
});

test("a listener beyond the node's limit is told so and counted, and still gets its events", async () => {
  const metric = async (series: string): Promise<number> => {
    const lines = (await (await fetch(`${url}/metrics`)).text()).split("\n");
    return Number(
      lines
        .find((line) => line.startsWith(series))
        ?.split(" ")
        .at(-1),
    );
  };
  const { next: after } = await cluster.call("topics.read", { topic: "crowded" });
  await using crowd = new AsyncDisposableStack();
  for (let waiting = 0; waiting < nodeLimits.maxObservers; waiting += 500) {
    const client = connect(url);
    crowd.defer(() => client.close({ timeoutMs: 0 }));
    for (let each = 0; each < 500; each++)
      client.call("topics.read", { topic: "crowded", after, wait: 60 }).catch(() => {});
  }
  const isFull = async () => (await metric("mufakat_topic_waiting_reads")) === nodeLimits.maxObservers;
  await eventually(isFull, { what: "all reads to wait", deadlineMs: 50_000 });
  const refused = Promise.withResolvers<unknown>();
  const heard = Promise.withResolvers<unknown>();
  await using _listener = await cluster.topic("late").listen(heard.resolve, { onError: refused.resolve });
  expect(await refused.promise).toMatchObject({ code: "limit", details: { limit: "maxObservers" } });
  expect(await metric('mufakat_limit_hits_total{limit="maxObservers"')).toBeGreaterThan(0);
  await cluster.topic("late").publish("news");
  expect(await heard.promise).toBe("news");
}, 120_000);

// Rule R7.
test("a cluster that holds the base level refuses the new options, and has them after the hold", async () => {
  let hold: Record<string, string> = { MUFAKAT_HOLD_LEVEL: String(BASE_LEVEL) };
  await using nodes = await ProcessCluster.start({ size: 1, environment: () => hold });
  await using client = connect(nodes.url("node1"));
  const topic = client.topic("t");
  const receiveOne = () => client.call("queues.receive", { queue: "q", wait: 30, visibility: 600 });
  const impatient = { timeoutMs: 5_000 };
  await topic.subscribe("q");
  const refusals = await Promise.allSettled([
    topic.publish(0, { ...impatient, dedupeId: "a" }),
    topic.subscribe("q", { ...impatient, groupByKey: true }),
    topic.configure({ dedupeWindowMs: 1 }, impatient),
  ]);
  for (const refusal of refusals) expect(refusal).toMatchObject({ reason: { code: "feature_level" } });
  await topic.publish(1, { key: "k" });
  expect(await receiveOne()).toMatchObject({ data: { text: "1" } });

  hold = {};
  await nodes.stop("node1");
  nodes.startNode("node1");
  await nodes.ready("node1");
  await nodes.featureLevelRaised();
  await topic.publish(2, { key: "k", dedupeId: "a" });
  expect(await receiveOne()).toMatchObject({ data: { text: "2" }, topic: "t", key: "k" });
}, 180_000);
