// Moves the outbox's rows to their queues. You can kill it at any moment, and run several.
// It reads DATABASE_URL and MUFAKAT_URL, and exits if it loses the database: let your supervisor restart it.
import { setTimeout as sleep } from "node:timers/promises";
import { connect, RawJson } from "mufakat";
import pg from "pg";

const cluster = connect();
// The timeout frees the rows of a relay that hangs.
const db = new pg.Client({ connectionString: process.env.DATABASE_URL, idle_in_transaction_session_timeout: 60_000 });
await db.connect();

/** Publishes one group's rows in order, and stops at a failure that may pass. */
async function publish(rows, published, refused) {
  for (const { position, id, queue, group_key, data } of rows) {
    try {
      await cluster.queue(queue).publish(RawJson.from(data), { group: group_key ?? undefined, dedupeId: id });
      published.push(position);
    } catch (error) {
      console.error(`outbox row ${position}: ${error.message}`);
      if (error.code !== "bad_request" && error.code !== "too_large") return;
      refused.push([position, error.message]);
    }
  }
}

for (;;) {
  await db.query("BEGIN");
  // Another relay waits here. With SKIP LOCKED, it could publish a group's later rows first.
  const { rows } = await db.query(
    "SELECT position, id, queue, group_key, data::text FROM outbox WHERE error IS NULL ORDER BY position LIMIT 100 FOR UPDATE",
  );
  const groups = new Map();
  for (const row of rows) {
    const key = JSON.stringify([row.queue, row.group_key ?? row.id]);
    groups.set(key, [...(groups.get(key) ?? []), row]);
  }
  const [published, refused] = [[], []];
  await Promise.all([...groups.values()].map((group) => publish(group, published, refused)));
  for (const values of refused) await db.query("UPDATE outbox SET error = $2 WHERE position = $1", values);
  if (published.length > 0) await db.query("DELETE FROM outbox WHERE position = ANY($1)", [published]);
  await db.query("COMMIT");
  if (published.length === 0) await sleep(200);
}
