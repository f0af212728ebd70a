/** The pipelines' requests to message queues and to a fence, recorded by what they do to items. */
import { callOnce, type CallOptions, query, success } from "../../../support/cluster/node-client.ts";
import { type OtherReply, outcomeOf, type TortureClient } from "../../client.ts";
import type { Fields, ItemOperationName, OperationRecord } from "../../history.ts";

/** A message that a consumer has received or listed. */
export interface Taken {
  readonly item: string;
  /** The ack token, the receipt handle, or the id of a dead letter. */
  readonly handle: string;
}

interface ListedMessage {
  readonly id: string;
  readonly ack_token?: string;
  /** A dead letter of SQS is wrapped in an envelope, whose `body` holds the item as JSON text. */
  readonly data: { readonly item: string } | { readonly body: string };
}

interface Page {
  readonly messages: readonly ListedMessage[];
  readonly next?: string;
}

export const VISIBILITY_SECONDS = 4;
export const MAX_TAKEN = 8;
/** The name of the fence, which lives in the control group. */
export const TALLY = "tally";
/** Without consumers, a message only moves forward in this list, so a listing in this order cannot miss it. */
const STATES = ["in_flight", "delayed", "ready", "dead"];
const REQUEST_TIMEOUT_MS = 10_000;

/** Publishes one atomic batch. @param from the items that these continue @returns whether it was confirmed */
export async function publish(client: TortureClient, place: string, count: number, from?: readonly string[]) {
  const items = Array.from({ length: count }, () => client.fresh());
  const messages = items.map((item) => ({ data: { item } }));
  const input = { place, items, by: "publish", from };
  return (await send(client, "items.put", input, `POST /queue/${place}/batch`, { messages })).outcome === "ok";
}

/** Receives without waiting, because a waiting receive could take a message during a census. */
export function receive(client: TortureClient, place: string): Promise<Taken[]> {
  const body = { max: MAX_TAKEN, visibility: VISIBILITY_SECONDS };
  return take(client, { place, by: "receive" }, `POST /queue/${place}/receive`, body);
}

export function listDead(client: TortureClient, place: string): Promise<Taken[]> {
  return take(client, { place, by: "dead" }, `GET /queue/${place}/dead?limit=${MAX_TAKEN}`);
}

export async function ack(client: TortureClient, place: string, { item, handle }: Taken): Promise<void> {
  const input = { place, items: [item], by: "ack", handle };
  await send(client, "items.remove", input, "POST /queue/ack", { ack_token: handle });
}

export async function drop(client: TortureClient, place: string, { item, handle }: Taken): Promise<void> {
  const route = `DELETE /queue/${place}/messages/${encodeURIComponent(handle)}`;
  await send(client, "items.remove", { place, items: [item], by: "drop" }, route);
}

export async function nack(client: TortureClient, place: string, { item, handle }: Taken, isDead: boolean) {
  const body = { ack_token: handle, ...(isDead ? { dead_letter: true } : { delay: 0.1 }) };
  await send(client, "items.return", { place, items: [item], by: "nack" }, "POST /queue/nack", body);
}

export async function redrive(client: TortureClient, place: string): Promise<void> {
  await send(client, "items.return", { place, by: "redrive" }, `POST /queue/${place}/redrive`, {});
}

export function deleteQueue(client: TortureClient, place: string): Promise<OperationRecord> {
  const route = `POST /queue/${place}/delete`;
  return send(client, "items.clear", { place, by: "delete" }, route, {}, ({ purged }: Fields) => ({ purged }));
}

export function raiseTally(client: TortureClient, token: number): Promise<OperationRecord> {
  const input = { place: TALLY, items: [tallyItem(token)], by: "fence" };
  return send(client, "items.put", input, `POST /fence/${TALLY}?token=${token}`);
}

export function tallyItem(token: number): string {
  return `${TALLY}-${token}`;
}

/** A fence reveals its highest token when it rejects token 1. @throws if the node does not answer */
export async function readTally(url: string): Promise<number> {
  const reply = await callOnce<{ highest: number }>("POST", `${url}/fence/${TALLY}?token=1`, {
    timeoutMs: REQUEST_TIMEOUT_MS,
  });
  return reply.status === 409 ? Number(reply.body.error.details?.["highest"]) : success(reply).highest;
}

/** Records all items of a queue that has no consumer. @returns whether a node has answered */
export async function listAll(client: TortureClient, place: string): Promise<boolean> {
  const { outcome } = await client.sendOther("items.take", { place, by: "browse" }, async (url, signal) => ({
    outcome: "ok",
    output: { items: await browse(url, place, { signal }) },
  }));
  return outcome === "ok";
}

/** The items of a queue in any state. @throws if the node does not answer */
export async function browse(
  url: string,
  queue: string,
  options: CallOptions = { timeoutMs: REQUEST_TIMEOUT_MS },
): Promise<string[]> {
  const items: string[] = [];
  for (const state of STATES) {
    let after: string | undefined;
    do {
      const address = `${url}/queue/${queue}/browse${query({ state, after, limit: 1_000 })}`;
      const page = success(await callOnce<Page>("GET", address, options));
      items.push(...page.messages.map(itemOf));
      after = page.next;
    } while (after !== undefined);
  }
  return items;
}

/** The items of queues between which the cluster moves messages. @throws if any moved meanwhile, and could be missed */
export async function browseAtRest(url: string, queues: readonly string[]): Promise<string[]> {
  const countsOf = async (queue: string): Promise<unknown[]> => {
    const all = success(
      await callOnce<Fields>("GET", `${url}/queue/${queue}/stats`, { timeoutMs: REQUEST_TIMEOUT_MS }),
    );
    return ["published", "ready", "in_flight", "dead"].map((name) => all[name]);
  };
  const count = async (): Promise<string> => JSON.stringify(await Promise.all(queues.map(countsOf)));
  const before = await count();
  const items = await Promise.all(queues.map((queue) => browse(url, queue)));
  if ((await count()) !== before) throw new Error(`messages are moving between ${queues.join(" and ")}`);
  return items.flat();
}

/** The consumer's view of an `items.take` record. */
export function takenIn({ output }: OperationRecord): Taken[] {
  const { items = [], handles = [] } = (output ?? {}) as Partial<Record<string, string[]>>;
  return items.map((item, i) => ({ item, handle: handles[i] ?? "" }));
}

async function take(client: TortureClient, input: Fields, route: string, body?: Fields): Promise<Taken[]> {
  const outputOf = ({ messages }: Page): Fields => ({
    items: messages.map(itemOf),
    handles: messages.map(({ id, ack_token }) => ack_token ?? id),
  });
  return takenIn(await send(client, "items.take", input, route, body, outputOf));
}

function itemOf({ data }: ListedMessage): string {
  return "item" in data ? data.item : (JSON.parse(data.body) as { item: string }).item;
}

/** @param route the method and the path, separated by a space */
function send<Body>(
  client: TortureClient,
  operation: ItemOperationName,
  input: Fields,
  route: string,
  body?: Fields,
  outputOf?: (body: Body) => Fields,
): Promise<OperationRecord> {
  const [method = "", path = ""] = route.split(" ");
  return client.sendOther(operation, input, async (url, signal): Promise<OtherReply> => {
    const reply = await callOnce<Body>(method, `${url}${path}`, { body, signal });
    if (reply.status === 200) return { outcome: "ok", ...(outputOf !== undefined && { output: outputOf(reply.body) }) };
    const { code } = reply.body.error;
    return { outcome: outcomeOf(code), code };
  });
}
