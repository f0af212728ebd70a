/** Each operation as plain HTTP requests to mufakat, to etcd's JSON gateway and to CometBFT. All use Node's own client. */
import { Agent, type IncomingMessage, request } from "node:http";
import { json } from "node:stream/consumers";
import { checkBody } from "../clients/body.ts";
import { forEachNumber } from "../clients/closed-loop.ts";
import { HOST } from "../servers/loopback.ts";
import { confirm, driverOf, type Library, newEntry, PERMITS, RATE, type Step, TTL_SECONDS } from "./calls.ts";
import type { CallSetup, Run } from "./setups.ts";

/** Sends each request to the next node, as a load balancer does. */
class Http {
  readonly agent = new Agent({ keepAlive: true });
  private sent = 0;

  constructor(private readonly ports: readonly number[]) {}

  /** @throws unless the status is 200 */
  async call<Reply = unknown>(method: string, path: string, body?: unknown): Promise<Reply> {
    const { agent, ports } = this;
    const options = { agent, host: HOST, port: ports[this.sent++ % ports.length], method, path };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(options, resolve).on("error", reject).end(JSON.stringify(body));
    });
    const reply = await json(response);
    confirm(response.statusCode === 200, reply);
    return reply as Reply;
  }
}

function overHttp(steps: Library<Http>["steps"]): (setup: CallSetup) => Run {
  return driverOf<Http>({ open: ({ ports }) => new Http(ports), close: ({ agent }) => agent.destroy(), steps });
}

async function hold(http: Http, path: string, owner: string, query = ""): Promise<void> {
  const grant = await http.call<{ status: string }>(
    "POST",
    `${path}?owner=${owner}&ttl=${TTL_SECONDS}&timeout=0${query}`,
  );
  const release = await http.call<{ status: string }>("DELETE", `${path}?owner=${owner}`);
  confirm(grant.status === "acquired" && release.status === "released", [grant, release]);
}

export const mufakat: (setup: CallSetup) => Run = overHttp({
  lock: (http, _, key) => hold(http, `/lock/${key}`, key),
  acquire: (http, { name }, key) => hold(http, `/semaphore/${name}`, key, `&limit=${PERMITS}`),
  async take(http, { name }, key) {
    const body = { key, limit: RATE, window: TTL_SECONDS };
    const decision = await http.call<{ allowed: boolean; remaining: number }>("POST", `/rate-limit/${name}/take`, body);
    confirm(decision.allowed && decision.remaining < RATE, decision);
  },
  publish: (http, { name, data }) => http.call("POST", `/queue/${name}?echo=0`, data),
  consume: (http, { name, data, callers, backlog = 0 }) =>
    forEachNumber(callers, backlog, async () => {
      const delivery = await http.call<{ ack_token: string; message: unknown }>("GET", `/queue/${name}`);
      checkBody(delivery.message, data);
      await http.call("POST", `/queue/ack/${delivery.ack_token}`);
    }),
  addJob: (http, { name, data }) => http.call("POST", `/job-queue/${name}/jobs`, { data, remove_on_complete: true }),
  runJobs: (http, { name, data, callers, backlog = 0 }) =>
    forEachNumber(callers, backlog, async () => {
      type Claim = { jobs: [{ id: string; token: string; data: unknown }] };
      const [job] = (await http.call<Claim>("POST", `/job-queue/${name}/claim`, {})).jobs;
      checkBody(job.data, data);
      await http.call("POST", `/job-queue/${name}/jobs/${job.id}/complete`, { token: job.token });
    }),
  emit: (http, { name, data }) => http.call("POST", `/topic/${name}`, data),
  async listen(http, { name, data, backlog = 0 }) {
    for (let left = backlog, after: unknown = "start"; left > 0;) {
      type Page = { events: { data: unknown }[]; next: number };
      const { events, next } = await http.call<Page>("GET", `/topic/${name}?after=${String(after)}`);
      confirm(events.length > 0, next);
      for (const event of events) checkBody(event.data, data);
      [left, after] = [left - events.length, next];
    }
  },
  cacheSet: (http, { data }, key) => http.call("POST", `/cache/${key}`, { data }),
  cacheGet: async (http, { data }, key) =>
    checkBody((await http.call<{ data: unknown }>("GET", `/cache/${key}`)).data, data),
  async submit(http, setup) {
    const { sequence } = await http.call<{ sequence: number }>("POST", "/pbft/request", newEntry(setup));
    confirm(sequence > 0, sequence);
  },
  storeSet: (http, { name, data }, key) => http.call("PUT", `/store/${name}/keys/${key}`, data),
  storeGet: async (http, { name, data }, key) =>
    checkBody((await http.call<{ value: unknown }>("GET", `/store/${name}/keys/${key}`)).value, data),
});

const encode = (value: unknown): string => Buffer.from(JSON.stringify(value)).toString("base64");

async function put(http: Http, key: string, data: unknown): Promise<void> {
  await http.call("POST", "/v3/kv/put", { key: btoa(key), value: encode(data) });
}

/** Reads and checks the keys from `key` up to `end`, or only `key`. */
async function range(http: Http, { data }: CallSetup, count: number, key: string, end = ""): Promise<void> {
  const query = { key: btoa(key), range_end: btoa(end) };
  const { kvs = [] } = await http.call<{ kvs?: { value: string }[] }>("POST", "/v3/kv/range", query);
  confirm(kvs.length === count, kvs.length);
  for (const { value } of kvs) checkBody(JSON.parse(Buffer.from(value, "base64").toString()), data);
}

/** Creates the key if it is absent, then deletes it if this caller owns it. A semaphore has such a key for each permit. */
const holdKey: Step<Http> = async (http, { lease }, name) => {
  const key = btoa(name);
  for (const [compare, success] of [
    [{ key, target: "VERSION", version: 0 }, { request_put: { key, value: key, lease } }],
    [{ key, target: "VALUE", value: key }, { request_delete_range: { key } }],
  ]) {
    const reply = await http.call<{ succeeded?: boolean }>("POST", "/v3/kv/txn", {
      compare: [compare],
      success: [success],
    });
    confirm(reply.succeeded === true, reply);
  }
};
const putNewKey: Step<Http> = (http, { name, data }) => put(http, `${name}-${crypto.randomUUID()}`, data);

/** A message or an event is a key. A worker is told its key, and so never competes for one, which favours etcd. */
export const etcd: (setup: CallSetup) => Run = overHttp({
  lock: holdKey,
  acquire: holdKey,
  publish: putNewKey,
  consume: (http, setup) =>
    forEachNumber(setup.callers, setup.backlog ?? 0, async (number) => {
      const key = `${setup.name}-${number}`;
      await range(http, setup, 1, key);
      await http.call("POST", "/v3/kv/deleterange", { key: btoa(key) });
    }),
  emit: putNewKey,
  listen: (http, setup) => range(http, setup, setup.backlog ?? 0, `${setup.name}-`, `${setup.name}.`),
  storeSet: (http, { data }, key) => put(http, key, data),
  storeGet: (http, setup, key) => range(http, setup, 1, key),
});

export const cometbft: (setup: CallSetup) => Run = overHttp({
  async submit(http, setup) {
    const call = { jsonrpc: "2.0", id: 1, method: "broadcast_tx_commit", params: { tx: encode(newEntry(setup)) } };
    const reply = await http.call<{ result?: { height: string } }>("POST", "/", call);
    confirm(Number(reply.result?.height) > 0, reply);
  },
});
