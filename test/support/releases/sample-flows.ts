/** A large flow under an empty prefix, and jobs that `moveJobs` has moved. One version stores them for another. */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import type { Library } from "./clients.ts";

/** Describes the stored jobs. It is plain JSON, so that a recording can hold it. */
export interface SampleFlows {
  readonly name: string;
  /** What the version that stored the jobs has answered about them. */
  readonly seen: object;
}

/** A flow of more than 1,000 jobs is sent in parts. */
const CHILDREN = 1_100;

function open(library: Library, client: Cluster, name: string) {
  const { Queue } = library.bullmq(client);
  const queues = {
    parents: new Queue(`${name}-parents`, { connection: {}, prefix: "" }),
    children: new Queue(`${name}-children`, { connection: {}, prefix: "" }),
    from: new Queue(`${name}-moved`, { connection: {}, prefix: "old" }),
    to: new Queue(`${name}-moved`, { connection: {} }),
  };
  const close = async () => void (await Promise.all(Object.values(queues).map((queue) => queue.close())));
  return { ...queues, [Symbol.asyncDispose]: close };
}

export async function storeFlows(library: Library, client: Cluster, name: string): Promise<SampleFlows> {
  await using queues = open(library, client, name);
  const flows = new (library.bullmq(client).FlowProducer)({ connection: {}, prefix: "" });
  const child = (data: number) => ({ name: "child", queueName: queues.children.name, data });
  const children = Array.from({ length: CHILDREN }, (_, at) => child(at));
  await flows.add({ name: "parent", queueName: queues.parents.name, opts: { jobId: "parent" }, children });
  await flows.close();
  await queues.from.add("moved", { to: "ani" }, { jobId: "moved", attempts: 3 });
  await library.moveJobs([{ from: queues.from, to: queues.to }]);
  return { name, seen: await read(queues) };
}

async function read({ parents, children, from, to }: ReturnType<typeof open>): Promise<object> {
  const seen = {
    dependencies: await (await parents.getJob("parent"))?.getDependenciesCount(),
    children: (await children.getWaiting()).map(({ data }) => data as number),
    left: await from.count(),
    moved: await to.getWaiting(),
    marks: [
      await from.getBackend().getQueueMetaField("mufakat.movedTo"),
      await to.getBackend().getQueueMetaField("mufakat.movedFrom"),
    ],
  };
  expect(seen).toMatchObject({
    dependencies: { unprocessed: CHILDREN },
    children: [...Array(CHILDREN).keys()],
    left: 0,
    moved: [{ id: "moved" }],
  });
  expect(seen.marks[0]).toBeString();
  expect(seen.marks[1]).toBe(seen.marks[0]!);
  return JSON.parse(JSON.stringify(seen)) as object;
}

/** Checks that the jobs still read as they did when they were stored. It changes nothing. */
export async function expectFlows(library: Library, client: Cluster, { name, seen }: SampleFlows): Promise<void> {
  await using queues = open(library, client, name);
  expect(await read(queues)).toMatchObject(seen);
}

/** Removes the flow, and moves the other job back. */
export async function finishFlows(library: Library, client: Cluster, { name }: SampleFlows): Promise<void> {
  await using queues = open(library, client, name);
  const { parents, children, from, to } = queues;
  await (await parents.getJob("parent"))!.remove();
  await library.moveJobs([{ from: to, to: from }]);
  expect(await Promise.all([parents, children, to, from].map((queue) => queue.count()))).toEqual([0, 0, 0, 1]);
}
