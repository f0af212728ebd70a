/** Producers that send as fast as a node answers, and ignore its advice to wait. */
import { readFileSync } from "node:fs";
import { SUBPROTOCOL } from "../../../src/api/connection.ts";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import { add, commands } from "../jobs/sample-jobs.ts";

/** Sends one request or several at once. @returns their statuses, with 0 for a failed connection */
export type Send = (sequence: number) => Promise<number> | Promise<number>[];
/** Makes one producer. */
export type Producer = (url: string, producer: number) => Send | Promise<Send>;

const text = (bytes: number): string => "x".repeat(bytes);
const BATCH = JSON.stringify({ messages: Array.from({ length: 100 }, () => ({ data: text(10_000) })) });
const SQS_HEADERS = { "Content-Type": "application/x-amz-json-1.0" };

async function post(url: string, body: string, headers: Record<string, string> = {}): Promise<number> {
  try {
    const response = await fetch(url, { method: "POST", body, headers });
    await response.arrayBuffer();
    return response.status;
  } catch {
    return 0;
  }
}

/** Keeps `depth` requests under way on one connection. */
function overConnection(operation: string, inputOf: (producer: number) => string, depth: number): Producer {
  return async (url, producer) => {
    const socket = new WebSocket(`${url.replace("http", "ws")}/connect`, SUBPROTOCOL);
    const waiting = new Map<number, (status: number) => void>();
    await new Promise((resolve) => {
      socket.onopen = () => socket.send('{"version":1}');
      socket.onmessage = resolve;
    });
    socket.onmessage = ({ data }) => {
      const frame: unknown = JSON.parse(String(data));
      if (Array.isArray(frame)) for (const [id, status] of frame as [number, number][]) waiting.get(id)?.(status);
    };
    socket.onclose = () => waiting.forEach((resolve) => resolve(0));
    const input = inputOf(producer);
    const call = (_: unknown, id: number): Promise<number> =>
      new Promise((resolve) => {
        if (socket.readyState !== WebSocket.OPEN) return void setImmediate(resolve, 0);
        waiting.set(id, resolve);
        socket.send(`[[${id},"${operation}",${input}]]`);
      });
    return () => Array.from({ length: depth }, call);
  };
}

const batchInput = (producer: number): string => `{"queue":"q${producer % 4}",${BATCH.slice(1)}`;

export const producers = {
  batches: (url) => () => post(`${url}/queue/q/batch`, BATCH),
  "batches for many queues": (url, producer) => () => post(`${url}/queue/q${producer}/batch`, BATCH),
  "batches over the connection": overConnection("queues.publishBatch", batchInput, 4),
  "small messages over the connection": overConnection(
    "queues.publish",
    () => `{"queue":"q","data":"${text(2_000)}"}`,
    1_000,
  ),
  async "SQS messages"(url) {
    await post(url, '{"QueueName":"s"}', { ...SQS_HEADERS, "X-Amz-Target": "AmazonSQS.CreateQueue" });
    const body = JSON.stringify({ QueueUrl: `${url}/000000000000/s`, MessageBody: text(1_000_000) });
    return () => post(url, body, { ...SQS_HEADERS, "X-Amz-Target": "AmazonSQS.SendMessage" });
  },
  jobs(url) {
    const body = JSON.stringify(commands(add("q", { data: Buffer.from(`"${text(700_000)}"`) })));
    return () => post(`${url}/jobs/execute`, body);
  },
  "cache writes"(url, producer) {
    const body = `{"data":"${text(1_000_000)}"}`;
    return (sequence) => post(`${url}/cache/k${producer}-${sequence}`, body);
  },
  "ledger entries"(url) {
    const body = `{"note":"${text(60_000)}"}`;
    return () => [1, 2, 3, 4].map(() => post(`${url}/pbft/request`, body));
  },
} satisfies Record<string, Producer>;

/** Ends without waiting for the requests under way. @returns how often each status was answered */
export async function flood(
  url: string,
  producer: Producer,
  count: number,
  isDone: (statuses: ReadonlyMap<number, number>) => boolean,
): Promise<Map<number, number>> {
  const statuses = new Map<number, number>();
  const done = Promise.withResolvers<void>();
  const note = (status: number): void => {
    statuses.set(status, (statuses.get(status) ?? 0) + 1);
    if (isDone(statuses)) done.resolve();
  };
  const run = async (_: unknown, number: number): Promise<void> => {
    const send = await producer(url, number);
    for (let sequence = 0; !isDone(statuses); sequence++) {
      await Promise.all([send(sequence)].flat().map((reply) => reply.then(note)));
    }
  };
  await Promise.race([done.promise, ...Array.from({ length: count }, run)]);
  return statuses;
}

/** The most memory that a node has ever had resident, as Linux reports it. */
export function peakMib(cluster: ProcessCluster, id: string): number {
  const status = readFileSync(`/proc/${cluster.node(id).process?.pid}/status`, "utf8");
  return Math.ceil(Number(/^VmHWM:\s*(\d+) kB/m.exec(status)?.[1]) / 1024);
}
