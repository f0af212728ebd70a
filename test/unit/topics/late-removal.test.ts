import { expect, test } from "bun:test";
import type { Inbox } from "../../../src/core/topics/inboxes.ts";
import { findSubscription, nextDelivery } from "../../../src/core/topics/subscriptions.ts";
import { Harness } from "../core/queue/harness.ts";

const key = { topic: "t", queue: "q" };
const wallMs = 1_800_000_000_000;

function openInbox(shard: Harness): Inbox {
  return shard.ask({ type: "openInbox", ...key, wallMs }) as Inbox;
}

function subscribe(shard: Harness, { id, version }: Inbox, keys?: readonly string[]): void {
  shard.ask({ type: "subscribeQueue", ...key, inbox: id, version, keys });
}

/** The steps of a new leader: it delivers from the cursor, and first replaces an inbox that is missing. */
function forward(shard: Harness): void {
  const deliver = (): Inbox => {
    const { topics } = shard.machine;
    const head = topics.find(key.topic)!;
    const subscription = findSubscription(topics, head, key.queue)!;
    const { events } = nextDelivery(topics, head, subscription, 0)!;
    return shard.ask({ type: "deliverEvents", ...key, inbox: subscription.inbox, wallMs, events }) as Inbox;
  };
  if (deliver().state !== "missing") return;
  subscribe(shard, openInbox(shard));
  deliver();
}

// Rule E4.
test("a slow subscribe that revives a finished subscription repeats no event after a late removal of its inbox", () => {
  const shard = new Harness();
  const slow = openInbox(shard);
  const quick = openInbox(shard);
  subscribe(shard, quick, ["*"]);
  shard.ask({ type: "unsubscribeQueue", ...key, dropsBacklog: false });
  subscribe(shard, slow, ["*"]);
  shard.ask({ type: "publishEvents", topic: key.topic, wallMs, events: [{ key: "", body: Buffer.from("1") }] });
  forward(shard);
  // An earlier leader has sent this while the subscription was finished.
  shard.ask({ type: "removeInbox", ...key, version: quick.version });
  forward(shard);
  expect(shard.bodies(key.queue, "ready")).toEqual(["1"]);
});
