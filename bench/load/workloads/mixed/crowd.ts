import { Prng } from "../../../../src/core/kernel/prng.ts";
import { type Rate, summarizeLatencies } from "../../clients/closed-loop.ts";
import { HttpConnection } from "../../clients/http-connection.ts";
import { type Load, ours, type Workload } from "../../rounds/workload.ts";
import { HOST } from "../../servers/loopback.ts";
import { threeNodes } from "../../servers/mufakat.ts";
import { type Send, TASKS } from "./tasks.ts";

const USERS = 64;
const RECONNECT_MS = 50;
/** A turn without any reply goes on for up to this long, because a short one may fall into an election. */
const FIRST_REPLY_MS = 60_000;

export interface CrowdRate extends Rate {
  /** Requests that got no reply, or a status of 500 or more. The rate does not count them. */
  readonly failures: number;
  /** The time of each counted reply, in ms since the start. */
  readonly repliesAtMs: readonly number[];
}

/** Simulates users spread over all nodes. Each has its own connection and runs one task at a time, without a pause. */
export async function crowd(ports: readonly number[], seconds: number): Promise<CrowdRate> {
  const startMs = performance.now();
  const latencies: number[] = [];
  const repliesAtMs: number[] = [];
  let failures = 0;
  const isOver = (): boolean =>
    performance.now() >= startMs + seconds * 1000 + (latencies.length === 0 ? FIRST_REPLY_MS : 0);

  const user = async (number: number): Promise<void> => {
    const prng = new Prng(number + 1);
    let node = number;
    let connection: HttpConnection | undefined;
    const send: Send = async (method, path, body) => {
      const sentMs = performance.now();
      try {
        connection ??= await HttpConnection.open(HOST, ports[node % ports.length] ?? 0);
        const reply = await connection.request(method, path, body);
        if (reply.status >= 500) throw new Error(reply.body);
        latencies.push(performance.now() - sentMs);
        repliesAtMs.push(performance.now() - startMs);
        return reply.status === 200 ? reply.body : undefined;
      } catch {
        // The user moves on to the next node.
        failures += 1;
        connection?.close();
        connection = undefined;
        node += 1;
        await Bun.sleep(RECONNECT_MS);
        return undefined;
      }
    };
    while (!isOver()) await prng.pick(TASKS)(send, prng, `user-${number}`);
    connection?.close();
  };

  await Promise.all(Array.from({ length: USERS }, (_, number) => user(number)));
  return { ...summarizeLatencies(latencies, (performance.now() - startMs) / 1000), failures, repliesAtMs };
}

const mixedRequests: Load = async (stage, seconds) => crowd((await threeNodes(stage)).ports, seconds);

export const mixedWorkloads: readonly Workload[] = [
  {
    name: "mixed",
    title: "mixed requests, 64 users",
    unit: "/s",
    warmOperations: 50_000,
    contenders: [ours("HTTP", mixedRequests)],
  },
];
