import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { eventually } from "../eventually.ts";
import { failingJob, queryInput } from "../jobs/sample-jobs.ts";

/** The parts of an OpenAPI operation that a client needs. */
interface Described {
  readonly operationId: string;
  readonly parameters?: readonly { readonly name: string; readonly in: "path" | "query" }[];
  readonly requestBody?: {
    readonly content: Readonly<Record<string, { readonly schema: { readonly properties?: object } }>>;
  };
  readonly responses?: Readonly<Record<string, unknown>>;
}

export interface ApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Described>>>>;
}

export interface Example {
  readonly input: Readonly<Record<string, unknown>>;
  readonly output: unknown;
}

type Outputs = Readonly<Record<string, Example>>;

/** Every operation, in an order in which each succeeds. Each input is built from earlier outputs. */
const stops: readonly (readonly [string, (earlier: Outputs) => Example["input"]])[] = [
  ["node.status", () => ({})],
  ["node.health", () => ({})],
  ["node.readiness", () => ({})],
  ["locks.acquire", () => ({ lock_name: "orders", lock_type: "exclusive", owner: "worker-1", ttl: 60, timeout: 5 })],
  ["node.figures", () => ({})],
  ["node.history", () => ({})],
  ["node.timeline", () => ({})],
  ["node.obstacles", () => ({})],
  ["node.rights", () => ({})],
  ["locks.inspect", () => ({ lock_name: "orders" })],
  ["locks.overview", () => ({})],
  ["locks.list", () => ({})],
  ["locks.release", () => ({ lock_name: "orders", owner: "worker-1" })],
  ["locks.acquireAll", () => ({ owner: "worker-1", ttl: 60, locks: [{ name: "account-7" }, { name: "account-9" }] })],
  ["fences.check", () => ({ resource: "orders", token: 7 })],
  ["semaphores.acquire", () => ({ semaphore: "gpu", limit: 3, permits: 1, owner: "worker-1", ttl: 60 })],
  ["semaphores.inspect", () => ({ semaphore: "gpu" })],
  ["semaphores.list", () => ({})],
  ["semaphores.release", () => ({ semaphore: "gpu", owner: "worker-1" })],
  ["sessions.open", () => ({ ttl: 30 })],
  ["sessions.renew", ({ "sessions.open": opened }) => ({ session: text(opened, "session") })],
  ["sessions.list", () => ({})],
  ["sessions.close", ({ "sessions.open": opened }) => ({ session: text(opened, "session") })],
  ["queues.publish", () => ({ queue: "mail", data: { to: "a@example.com" }, priority: 5 })],
  [
    "queues.publishBatch",
    () => ({ queue: "mail", messages: [{ data: { to: "b@example.com" } }, { data: 3 }, { data: 4 }] }),
  ],
  ["queues.browse", () => ({ queue: "mail", limit: 1 })],
  ["queues.receive", () => ({ queue: "mail", wait: 10 })],
  ["queues.extend", ({ "queues.receive": received }) => ({ ack_token: text(received, "ack_token"), visibility: 60 })],
  ["queues.ack", ({ "queues.receive": received }) => ({ ack_token: text(received, "ack_token") })],
  ["queues.configure", () => ({ queue: "mail", max_deliveries: 1, visibility: 60 })],
  [
    "queues.setPush",
    () => ({
      queue: "hooks",
      url: "http://127.0.0.1:3000/hooks/mail",
      secret: "whsec_YW4gZXhhbXBsZSwgbm90IGEgc2VjcmV0",
    }),
  ],
  ["queues.push", () => ({ queue: "hooks" })],
  ["queues.stopPush", () => ({ queue: "hooks" })],
  ["rateLimits.take", () => ({ name: "api", key: "user-7", limit: 100, window: 60 })],
  ["rateLimits.reset", () => ({ name: "api", key: "user-7", limit: 100, window: 60 })],
  ["queues.settings", () => ({ queue: "mail" })],
  ["queues.receiveBatch", () => ({ queue: "mail", max: 2, wait: 10 })],
  [
    "queues.nack",
    ({ "queues.receiveBatch": received }) => ({ ack_tokens: tokens(received), reason: "no such address" }),
  ],
  ["queues.stats", () => ({ queue: "mail" })],
  ["queues.overview", () => ({})],
  ["queues.history", () => ({ prefix: "mail", until: "mail" })],
  ["queues.list", () => ({})],
  ["queues.setDefaults", () => ({ max_messages: 1_000_000 })],
  ["queues.defaults", () => ({})],
  ["queues.pause", () => ({ queue: "mail" })],
  ["queues.resume", () => ({ queue: "mail" })],
  ["queues.dead", () => ({ queue: "mail" })],
  ["queues.search", () => ({ queue: "mail", state: "dead", error: "address", limit: 10 })],
  ["queues.timeSeries", () => ({ queue: "mail", range: "hour" })],
  ["queues.errors", () => ({ queue: "mail" })],
  ["queues.redriveMatches", () => ({ queue: "mail", error_group: "no such address", dry_run: true })],
  ["queues.dropMatches", () => ({ queue: "mail", field: "to", value: "nobody@example.com" })],
  ["queues.message", ({ "queues.dead": dead }) => ({ queue: "mail", id: firstId(dead) })],
  ["queues.redriveMessage", ({ "queues.dead": dead }) => ({ queue: "mail", id: firstId(dead) })],
  ["queues.promoteMessage", ({ "queues.dead": dead }) => ({ queue: "mail", id: firstId(dead) })],
  ["queues.deadLetterMessage", ({ "queues.dead": dead }) => ({ queue: "mail", id: firstId(dead) })],
  ["queues.redrive", () => ({ queue: "mail" })],
  ["queues.drop", ({ "queues.dead": dead }) => ({ queue: "mail", id: firstId(dead) })],
  [
    "queues.subscribe",
    () => ({
      queue: "mail",
      subscription: 4_815_162_342,
      epoch: 1,
      credit: 1,
      wait: 10,
      with_failures: true,
      worker: { name: "web-1:4242", capacity: 1 },
    }),
  ],
  ["queues.workers", () => ({ queue: "mail" })],
  ["queues.purge", () => ({ queue: "mail" })],
  ["queues.delete", () => ({ queue: "mail" })],
  [
    "schedules.set",
    () => ({ queue: "mail", schedule: "daily", cron: "0 9 * * *", zone: "Asia/Jakarta", data: "report" }),
  ],
  ["schedules.list", () => ({ queue: "mail" })],
  ["schedules.remove", () => ({ queue: "mail", schedule: "daily" })],
  ["topics.subscribe", () => ({ topic: "orders", queue: "billing", keys: ["paid", "refund.*"] })],
  ["topics.configure", () => ({ topic: "orders", retention: 3_600 })],
  ["topics.publish", () => ({ topic: "orders", key: "paid", data: { id: 42 } })],
  ["topics.publishBatch", () => ({ topic: "orders", events: [{ key: "shipped", data: { id: 42 } }] })],
  ["topics.read", () => ({ topic: "orders", after: "start", wait: 10 })],
  ["topics.stats", () => ({ topic: "orders" })],
  ["topics.list", () => ({})],
  ["topics.unsubscribe", () => ({ topic: "orders", queue: "billing" })],
  ["stores.set", () => ({ store: "shop", key: "order:42", value: { state: "placed" }, if_version: "none" })],
  ["stores.increment", () => ({ store: "shop", key: "stock:lamp", by: 10 })],
  ["stores.get", () => ({ store: "shop", key: "order:42" })],
  ["stores.read", () => ({ store: "shop", keys: ["order:42", "order:43"] })],
  [
    "stores.transaction",
    () => ({
      store: "shop",
      dedupe_id: "payment-7",
      operations: [
        { op: "set", key: "order:42", value: { state: "paid" } },
        { op: "increment", key: "stock:lamp", by: -1, min: 0 },
        { op: "publish_event", topic: "feed", data: { id: 42 } },
      ],
    }),
  ],
  [
    "stores.batch",
    () => ({
      store: "shop",
      transactions: [
        { operations: [{ op: "set", key: "flag:sale", value: true }] },
        { operations: [{ op: "delete", key: "order:42", if_version: "none" }] },
      ],
    }),
  ],
  ["stores.list", () => ({ store: "shop", prefix: "order:" })],
  [
    "stores.changes",
    ({ "stores.set": set }) => ({ store: "shop", after: (set?.output as { version?: string } | undefined)?.version }),
  ],
  ["stores.delete", () => ({ store: "shop", key: "flag:sale" })],
  ["stores.stats", () => ({ store: "shop" })],
  ["stores.names", () => ({})],
  ["stores.drop", () => ({ store: "shop" })],
  ["jobs.execute", () => failingJob("mail", "welcome", "no such address")],
  ["jobs.ask", () => queryInput({ type: "state", queue: "mail", id: "1" })],
  ["jobs.list", () => ({})],
  ["jobs.setBound", () => ({ max_bytes: 1_000_000_000 })],
  ["jobs.bound", () => ({})],
  ["queues.largest", () => ({})],
  ["jobs.failures", () => ({ queue: "bull:mail" })],
  [
    "jobs.add",
    () => ({
      queue: "pdf",
      name: "render",
      data: { order: 7 },
      attempts: 3,
      backoff: { type: "exponential", delay: 60 },
    }),
  ],
  ["jobs.claim", () => ({ queue: "pdf", wait: 20, worker: "worker-1" })],
  ["jobs.extend", ({ "jobs.claim": claim }) => ({ ...heldJob(claim, 0), progress: 50 })],
  ["jobs.log", () => ({ queue: "pdf", id: "1", row: "page 1 of 2" })],
  ["jobs.logs", () => ({ queue: "pdf", id: "1" })],
  ["jobs.fail", ({ "jobs.claim": claim }) => ({ ...heldJob(claim, 0), reason: "The font is missing." })],
  ["jobs.setData", () => ({ queue: "pdf", id: "1", data: { order: 7, font: "serif" } })],
  ["jobs.promote", () => ({ queue: "pdf", id: "1" })],
  ["jobs.addBatch", () => ({ queue: "pdf", jobs: [{ data: { order: 8 } }, { data: { order: 9 }, id: "order-9" }] })],
  ["jobs.claim", () => ({ queue: "pdf", max: 2, wait: 20, worker: "worker-1" })],
  ["jobs.complete", ({ "jobs.claim": claim }) => ({ ...heldJob(claim, 0), result: "invoice-7.pdf" })],
  ["jobs.get", () => ({ queue: "pdf", id: "1", wait: 20 })],
  ["jobs.addFlow", () => ({ queue: "books", id: "book-7", children: [{ queue: "chapters", id: "chapter-1" }] })],
  ["jobs.children", () => ({ queue: "books", id: "book-7", kind: "unprocessed" })],
  ["jobs.cancel", () => ({ queue: "pdf", id: "2", reason: "The order was withdrawn." })],
  ["jobs.release", ({ "jobs.claim": claim }) => heldJob(claim, 1)],
  ["jobs.claim", () => ({ queue: "chapters" })],
  [
    "jobs.completeBatch",
    ({ "jobs.claim": claim }) => ({
      queue: "chapters",
      jobs: [{ id: "chapter-1", token: heldJob(claim, 0)["token"], result: { pages: 12 } }],
    }),
  ],
  ["jobs.pause", () => ({ queue: "pdf" })],
  ["jobs.resume", () => ({ queue: "pdf" })],
  ["jobs.browse", () => ({ queue: "pdf", state: "completed" })],
  ["jobs.search", () => ({ queue: "pdf", field: "order", value: 9 })],
  ["jobs.retry", () => ({ queue: "pdf", id: "1" })],
  ["jobs.remove", () => ({ queue: "pdf", id: "order-9" })],
  ["jobs.stats", () => ({ queue: "mail" })],
  ["jobs.timeSeries", () => ({ queue: "mail", range: "hour" })],
  ["jobs.errors", () => ({ queue: "mail" })],
  ["jobs.retryMatches", () => ({ queue: "mail", error_group: "no such address" })],
  ["jobs.removeMatches", () => ({ queue: "pdf", field: "order", value: 8 })],
  ["jobs.setScheduler", () => ({ queue: "pdf", scheduler: "report", cron: "0 6 * * 1", zone: "Asia/Jakarta" })],
  ["jobs.schedulers", () => ({ queue: "pdf" })],
  ["jobs.restartScheduler", () => ({ queue: "pdf", scheduler: "report" })],
  ["jobs.removeScheduler", () => ({ queue: "pdf", scheduler: "report" })],
  ["cache.write", () => ({ key: "user:7", data: { name: "Ayu" }, ttl: 300 })],
  ["cache.line", () => ({ key: "user:7" })],
  ["cache.read", () => ({ key: "user:7" })],
  ["cache.poll", () => ({ intent: "reading" })],
  ["cache.borrow", ({ "cache.poll": polled }) => ({ key: "user:7", borrower: Number(text(polled, "borrower")) })],
  ["cache.keep", ({ "cache.poll": polled }) => ({ key: "user:7", borrower: Number(text(polled, "borrower")) })],
  ["cache.loans", () => ({})],
  ["cache.invalidate", () => ({ key: "user:7" })],
  ["cache.writeContent", () => ({ key: "greeting", content: "hello" })],
  [
    "cache.batch",
    () => ({
      operations: [
        { op: "get", key: "user:7" },
        { op: "delete", key: "greeting" },
      ],
    }),
  ],
  ["cache.statistics", () => ({})],
  ["cache.delete", () => ({ key: "user:7" })],
  ["cache.beginFill", () => ({ key: "price:7", lease: 30, wait: 5 })],
  [
    "cache.extendFill",
    ({ "cache.beginFill": begun }) => ({ key: "price:7", fill_token: text(begun, "fill_token"), lease: 30 }),
  ],
  [
    "cache.completeFill",
    ({ "cache.beginFill": begun }) => ({ key: "price:7", fill_token: text(begun, "fill_token"), data: 995, ttl: 30 }),
  ],
  ["cache.cancelFill", ({ "cache.beginFill": begun }) => ({ key: "price:7", fill_token: text(begun, "fill_token") })],
  ["ledger.submit", () => ({ operation: { operation: "transfer", amount: 100 }, client: "till-7", timestamp: 1 })],
  ["ledger.entry", () => ({ sequence: 1 })],
  ["ledger.entries", () => ({ from: 1, limit: 10 })],
  ["ledger.batches", () => ({ from: 1, limit: 1 })],
  ["ledger.proof", () => ({ sequence: 1 })],
  ["ledger.status", () => ({})],
  ["ledger.validators", () => ({})],
  ["ledger.evidence", () => ({})],
  ["ledger.misbehave", () => ({ behavior_type: "none" })],
  ["cluster.status", () => ({})],
  [
    "cluster.recordBackup",
    (earlier) => ({ cluster_id: text(earlier["cluster.status"], "cluster_id"), taken_at_ms: Date.now() }),
  ],
  ["tokens.create", () => ({ role: "writer", label: "billing", allow: ["locks:billing.*"], expires: 7_776_000 })],
  ["tokens.list", () => ({})],
  ["tokens.revoke", (earlier) => ({ id: text(earlier["tokens.create"], "id") })],
  ["cluster.setReplicas", () => ({ queue_replicas: "all" })],
  ["cluster.transfer", () => ({})],
  ["cluster.add", () => ({ node_id: "node4", peer_address: "127.0.0.1:9004" })],
  ["cluster.remove", () => ({ node_id: "node4" })],
];

/**
 * Calls every operation on a cluster, building each request from the OpenAPI document alone.
 *
 * @param token an admin token; without one, the operations on tokens are left out
 * @returns the input and output of each operation, by name
 */
export async function tourOf(url: string, document: ApiDocument, token?: string): Promise<Outputs> {
  const seen: Record<string, Example> = {};
  for (const [name, inputOf] of stops) {
    if (token === undefined && name.startsWith("tokens.")) continue;
    const input = inputOf(seen);
    const reply = await eventually(() => ask(url, document, name, input, token), { deadlineMs: 30_000, what: name });
    if (!reply.ok) throw new Error(`${name}: ${reply.said}`);
    seen[name] = { input, output: JSON.parse(reply.said) as unknown };
  }
  return { ...seen, ...fixedExamples };
}

/** Fixed examples for operations that succeed only after disks are lost, or with the operator's key. */
const fixedExamples: Outputs = {
  "ledger.changeValidators": {
    input: {
      replaces_validator_set: 1,
      validators: [1, 2, 3].map((node) => ({ node: `node${node}`, public_key: `${node}e`.repeat(32) })),
      timestamp: 1,
      signature: "5a".repeat(64),
    },
    output: { status: "changed", validator_set: 2, sequence: 2 },
  },
  "cluster.recoverShard": {
    input: { shard: 4, accept_loss: true },
    output: { status: "recovered", shard: 4, node_id: "node1" },
  },
};

/** @returns undefined after a 503, so that the caller retries */
async function ask(
  url: string,
  document: ApiDocument,
  name: string,
  input: Example["input"],
  token: string | undefined,
) {
  const { method, target, body } = requestOf(document, name, input);
  const response = await fetch(`${url}${target}`, {
    method,
    headers: bearerHeaders(token),
    ...(body === undefined ? {} : { body }),
  });
  const said = await response.text();
  return response.status === 503 ? undefined : { ok: response.ok, said };
}

function requestOf(document: ApiDocument, name: string, input: Example["input"]) {
  for (const [path, methods] of Object.entries(document.paths)) {
    for (const [method, described] of Object.entries(methods)) {
      if (described.operationId !== name) continue;
      const placed = new Map(described.parameters?.map((parameter) => [parameter.name, parameter.in]));
      const target = path.replaceAll(/\{(\w+)\}/g, (_, field: string) => encodeURIComponent(String(input[field])));
      const fields = Object.entries(input);
      const query = fields.filter(([field]) => placed.get(field) === "query");
      const search = new URLSearchParams(query.map(([field, value]) => [field, String(value)])).toString();
      const inBody = fields.filter(([field]) => !placed.has(field));
      const schema = Object.values(described.requestBody?.content ?? {})[0]?.schema;
      // If the schema has no properties, the body is the value of the one remaining field.
      const content = schema?.properties === undefined ? inBody[0]?.[1] : Object.fromEntries(inBody);
      const body = schema && JSON.stringify(content);
      return { method: method.toUpperCase(), target: search === "" ? target : `${target}?${search}`, body };
    }
  }
  throw new Error(`the document has no ${name}`);
}

function text(example: Example | undefined, field: string): string {
  return String((example?.output as Record<string, unknown> | undefined)?.[field]);
}

interface ShownMessage {
  readonly id: string;
  readonly ack_token?: string;
}

function messagesOf(example: Example | undefined): readonly ShownMessage[] {
  return (example?.output as { readonly messages: readonly ShownMessage[] } | undefined)?.messages ?? [];
}

function tokens(received: Example | undefined): readonly (string | undefined)[] {
  return messagesOf(received).map((message) => message.ack_token);
}

function firstId(shown: Example | undefined): string | undefined {
  return messagesOf(shown)[0]?.id;
}

function heldJob(claim: Example | undefined, at: number): Example["input"] {
  const { id, token } = (claim!.output as { jobs: { id: string; token: string }[] }).jobs[at]!;
  return { queue: "pdf", id, token };
}
