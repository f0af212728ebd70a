import { eventually } from "../../../test/support/eventually.ts";
import { HttpClients } from "../clients/http-clients.ts";
import type { HttpConnection } from "../clients/http-connection.ts";
import { figure } from "../report/markdown.ts";
import { loopbackUrl } from "../servers/loopback.ts";
import { startMufakat } from "../servers/mufakat.ts";
import { peakMiBOf } from "../servers/usage.ts";
import { QUEUE } from "../workloads/messages/pass.ts";
import { restartAll, type Sizer, measureSize } from "./sizer.ts";

const MESSAGE_BYTES = 10_000;
const BATCH = 50;
const CLIENTS = 4;
const PATH = `/queue/${QUEUE}`;
/** On a busy machine, a node can take minutes to work off gigabytes. */
const TIMEOUT_MS = 900_000;

/** The options of each kind of message. A delayed one waits a second for each 100 MB. */
const KINDS: Readonly<Record<string, (number: number, megabytes: number) => object>> = {
  plain: () => ({}),
  delayed: (_, megabytes) => ({ delay: Math.ceil(megabytes / 100) }),
  expiring: () => ({ expires: 86_400 }),
  grouped: (number) => ({ group: `group-${number % 1_000}` }),
  dead: () => ({ expires: 0.1 }),
};

/** For each kind of message, a sizer that fills a queue of one node, kills the node, and then receives every message. */
export const bodySizers: Readonly<Record<string, Sizer>> = Object.fromEntries(
  Object.entries(KINDS).map(([kind, optionsOf]) => [kind, sizerOf(kind, optionsOf)]),
);

function sizerOf(kind: string, optionsOf: (typeof KINDS)[string]): Sizer {
  return async (stage, options) => {
    const megabytes = stage.sized(options.megabytes);
    const batches = Math.ceil((megabytes * 1e6) / MESSAGE_BYTES / BATCH);
    const node = await startMufakat(stage, 1);
    using publishers = await HttpClients.open(node.ports, CLIENTS);
    await publishers.share(batches, (connection, batch) => {
      const numbers = Array.from({ length: BATCH }, (_, i) => batch * BATCH + i);
      const messages = numbers.map((number) => ({ data: numberedBody(number), ...optionsOf(number, megabytes) }));
      const client = publishers.connections.indexOf(connection) + 1;
      return post(connection, `${PATH}/batch`, { messages, request_id: `${client}:${batch + 1}:${batch + 1}` });
    });
    const size = measureSize(`${figure(megabytes)} MB of ${kind} 10 kB messages, 1 node`, node);
    const fillMiB = peakMiBOf(node.pids);
    console.log(`${kind}: peak ${figure(fillMiB)} MiB while filling`);

    const restartSeconds = await restartAll(node, (port) => fetch(`${loopbackUrl(port)}${PATH}/stats`), TIMEOUT_MS);
    if (kind === "dead") await redrive(node.ports, batches * BATCH);
    // The node would close connections that were idle during a long redrive.
    using consumers = await HttpClients.open(node.ports, CLIENTS);
    const seen = new Set<number>();
    await consumers.share(CLIENTS, (connection) => consume(connection, seen, batches * BATCH));
    return [{ ...size, restartSeconds, note: `peak ${figure(Math.max(fillMiB, peakMiBOf(node.pids)))} MiB` }];
  };
}

/** Repeats a request while the node is too busy to answer it. */
async function post(connection: HttpConnection, path: string, fields: object): Promise<string> {
  const text = JSON.stringify(fields);
  for (const endMs = performance.now() + TIMEOUT_MS; ; await Bun.sleep(100)) {
    const { status, body } = await connection.request("POST", path, text);
    if (status === 200) return body;
    if (status < 503 || performance.now() > endMs) throw new Error(`${path}: ${status} ${body.slice(0, 300)}`);
  }
}

function numberedBody(number: number): string {
  return `${number}`.padEnd(MESSAGE_BYTES - 2, ` ${number}`);
}

async function redrive(ports: readonly number[], count: number): Promise<void> {
  using operator = await HttpClients.open(ports, 1);
  const connection = operator.at(0);
  const dead = async (): Promise<number> =>
    (JSON.parse(await connection.call("GET", `${PATH}/stats`)) as { dead: number }).dead;
  await eventually(async () => (await dead()) === count, { deadlineMs: TIMEOUT_MS, what: "every message to expire" });
  for (let redriven = 1; redriven > 0;) {
    ({ redriven } = JSON.parse(await post(connection, `${PATH}/redrive`, { max: 1_000 })) as { redriven: number });
  }
}

/** Receives and acks until all messages have been seen. @throws if a body is wrong, or none arrives for two minutes */
async function consume(connection: HttpConnection, seen: Set<number>, count: number): Promise<void> {
  for (let empty = 0; seen.size < count;) {
    const reply = await post(connection, `${PATH}/receive`, { max: BATCH, wait: 1 });
    const { messages } = JSON.parse(reply) as { messages: readonly { data: string; ack_token: string }[] };
    empty = messages.length === 0 ? empty + 1 : 0;
    if (empty === 120) {
      const statistics = await connection.call("GET", `${PATH}/stats`);
      throw new Error(`${count - seen.size} confirmed messages were not delivered: ${statistics}`);
    }
    for (const { data } of messages) {
      const number = Number.parseInt(data, 10);
      if (data !== numberedBody(number)) throw new Error(`the body of message ${number} has changed`);
      seen.add(number);
    }
    const tokens = messages.map((message) => message.ack_token);
    if (tokens.length > 0) await post(connection, "/queue/ack", { ack_tokens: tokens });
  }
}
