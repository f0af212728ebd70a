import type { Cluster } from "../../../src/library/client/cluster.ts";
import { failJob } from "../jobs/sample-jobs.ts";

/** Gives each page of the dashboard something to show. The waiters stay until the client closes. */
export async function addSampleData(client: Cluster): Promise<void> {
  const holds = {
    "invoices/2041": "billing-1",
    "accounts/77": "billing-2",
    "search-index": "indexer",
    "reports/daily": "reporter",
  };
  for (const [name, owner] of Object.entries(holds))
    await client.call("locks.acquire", { lock_name: name, owner, ttl: 600 });
  const waits = {
    "billing-2": "invoices/2041",
    reporter: "accounts/77",
    "refunds-1": "accounts/77",
    importer: "search-index",
  };
  for (const [owner, name] of Object.entries(waits)) {
    const wait = async (): Promise<unknown> =>
      client
        .call(
          "locks.acquire",
          { lock_name: name, owner, lock_type: "shared", ttl: 600, timeout: 60 },
          { repeatable: true },
        )
        .catch((error: { code: string }) => (["closed", "bad_request"].includes(error.code) ? undefined : wait()));
    void wait();
  }
  for (const [queue, length] of Object.entries({ emails: 14, thumbnails: 37, webhooks: 5 })) {
    const messages = Array.from({ length }, (_, at) => ({ data: { order: 2041 + at, to: `user${at}@example.com` } }));
    await client.call("queues.publishBatch", { queue, messages });
  }
  await deadLetter(client, "emails", 3, "550 mailbox unavailable");
  await client.call("queues.pause", { queue: "webhooks" });
  await failJob(client, "invoices", "render", "The template is missing.");
  await client.call("stores.set", { store: "flags", key: "checkout", value: { rollout: 0.25 } });
  await client.call("cache.write", { key: "user:7", data: { name: "Ayu" } });
  await client.ledger.submit({ transfer: 100, from: "ayu", to: "budi" });
}

export async function deadLetter(client: Cluster, queue: string, max: number, reason: string): Promise<void> {
  await client.call("queues.configure", { queue, max_deliveries: 1 });
  const { messages } = await client.call("queues.receiveBatch", { queue, max });
  await client.call("queues.nack", { ack_tokens: messages.map((message) => message.ack_token), reason });
}
