/** Runs docs/examples/outbox against a real PostgreSQL, and kills its relays. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { readPage } from "../../support/docs/manual.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { type Database, PostgresServer } from "../../support/postgres/postgres-server.ts";
import { projectRoot } from "../../support/source-files.ts";

interface Order {
  readonly id: number;
  readonly customer: string;
}

const FOLDER = "docs/examples/outbox";
const RELAY = readPage(`${FOLDER}/relay.mjs`);
/** While the test holds advisory lock 1, a relay stops after its publishes and before its commit. */
const GATE = `
  CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END';
  CREATE TRIGGER gate AFTER DELETE ON outbox EXECUTE FUNCTION gate();`;

let nodes: ProcessCluster;
let postgres: PostgresServer;
let db: Database;
let cluster: Cluster;
let placeOrder: (db: Database, order: Order) => Promise<void>;
const relays = new Set<Bun.Subprocess>();

function startRelay(code: string = RELAY): void {
  const env = { DATABASE_URL: postgres.url, MUFAKAT_URL: nodes.url("node1") };
  const command = [process.execPath, "--no-install", "--eval", code];
  relays.add(Bun.spawn(command, { cwd: projectRoot, env, stdio: ["ignore", "ignore", "ignore"] }));
}

async function killRelays(): Promise<void> {
  for (const relay of relays) relay.kill("SIGKILL");
  await Promise.all([...relays].map((relay) => relay.exited));
  relays.clear();
}

async function count(from: string): Promise<number> {
  return Number((await db.query(`SELECT count(*) FROM ${from}`)).rows[0]?.["count"]);
}

/** Starts two relays, and kills them when one has published rows that it has not committed. */
async function killBeforeCommit(code?: string): Promise<void> {
  await db.query("SELECT pg_advisory_lock(1)");
  for (const _ of [1, 2]) startRelay(code);
  const isAtGate = async () => (await count("pg_locks WHERE locktype = 'advisory' AND NOT granted")) > 0;
  await eventually(isAtGate, { what: "a relay to publish" });
  await killRelays();
  await db.query("SELECT pg_advisory_unlock(1)");
}

/** Starts two relays, and kills them as soon as the queue has a new message. Most of a batch is then unpublished. */
async function killWhilePublishing(): Promise<void> {
  const stored = async () => (await cluster.queue("orders").stats()).ready;
  const before = await stored();
  for (const _ of [1, 2]) startRelay();
  await eventually(async () => (await stored()) > before, { intervalMs: 1, what: "a new message" });
  await killRelays();
}

/** Lets two relays empty the outbox, and returns all messages in the order of their delivery. */
async function delivered(code?: string): Promise<unknown[]> {
  for (const _ of [1, 2]) startRelay(code);
  await eventually(async () => (await count("outbox WHERE error IS NULL")) === 0, { what: "an empty outbox" });
  const queue = cluster.queue("orders");
  const messages: unknown[] = [];
  const worker = queue.work((data) => void messages.push(data), { concurrency: 10 });
  const isEmpty = async () => {
    const { ready, inFlight } = await queue.stats();
    return ready + inFlight === 0;
  };
  await eventually(isEmpty, { what: "an empty queue" });
  await worker.stop();
  return messages;
}

const byCustomer = (orders: readonly unknown[]) => Object.groupBy(orders as Order[], ({ customer }) => customer);

describe.if(has("postgres"))("the outbox example", () => {
  beforeAll(async () => {
    postgres = await PostgresServer.start();
    nodes = await ProcessCluster.start({ size: 1 });
    await nodes.featureLevelRaised();
    cluster = connect(nodes.url("node1"));
    db = await postgres.connect();
    await db.query(readPage(`${FOLDER}/outbox.sql`) + GATE);
    ({ placeOrder } = await import(join(projectRoot, FOLDER, "place-order.mjs")));
  });
  afterEach(async () => {
    await killRelays();
    await db.query("TRUNCATE outbox, orders");
  });
  afterAll(async () => {
    await cluster?.close();
    await nodes?.[Symbol.asyncDispose]();
    await postgres?.[Symbol.asyncDispose]();
  });

  test("publishes each committed row once and in its group's order, while relays are killed", async () => {
    const shops = await Promise.all([0, 1, 2].map(() => postgres.connect()));
    const committed: Order[] = [];
    let nextId = 0;
    const sell = async (shop: Database, at: number): Promise<void> => {
      for (let sale = 0; sale < 40; sale++) {
        const order = { id: nextId++, customer: `customer-${at}` };
        await placeOrder(shop, order);
        committed.push(order);
        // The repeated id rolls the transaction back, after its message was inserted.
        if (sale % 4 === 0) await expect(placeOrder(shop, order)).rejects.toThrow("duplicate key");
      }
    };
    // This row has the first position, and becomes visible after all others.
    const slow = await postgres.connect();
    const late = { id: -1, customer: "late" };
    await slow.query("BEGIN");
    await slow.query("INSERT INTO outbox (queue, data) VALUES ('orders', $1)", [JSON.stringify(late)]);
    for (let round = 0; round < 4; round++) {
      await Promise.all([killWhilePublishing(), ...shops.map(sell)]);
      await Promise.all([killBeforeCommit(), ...shops.map(sell)]);
    }
    await slow.query("COMMIT");
    expect(byCustomer(await delivered())).toEqual(byCustomer([...committed, late]));
    expect(await count("orders")).toBe(960);
  }, 240_000);

  test("would publish a row twice without its dedupe id", async () => {
    const broken = RELAY.replace(", dedupeId: id", "");
    const order = { id: 1, customer: "a" };
    await placeOrder(db, order);
    await killBeforeCommit(broken);
    expect(await delivered(broken)).toEqual([order, order]);
  });

  test("marks the rows that the cluster refuses, and goes on with their group", async () => {
    const insert = "INSERT INTO outbox (queue, group_key, data) VALUES ($1, $2, $3)";
    for (const path of ["docs/guides/outbox.md", `${FOLDER}/place-order.mjs`]) expect(readPage(path)).toContain(insert);
    await db.query(insert, ["orders", "a", JSON.stringify("x".repeat(2 ** 20))]);
    await db.query(insert, ["", "a", "1"]);
    await db.query(insert, ["orders", "a", "2"]);
    expect(await delivered()).toEqual([2]);
    const { rows } = await db.query("SELECT error FROM outbox ORDER BY position");
    expect(rows).toEqual([{ error: expect.stringContaining("limit") }, { error: expect.stringContaining("queue") }]);
  });
});
