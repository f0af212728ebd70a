/** `request_id` and `queues.subscribe` over HTTP. */
import { expect, spyOn, test } from "bun:test";
import { limits, unreserved } from "../../../src/core/kernel/limits.ts";
import { queueOperationOptions } from "../../../src/node/engine/shards/queue-protocol.ts";
import { nodeLimits } from "../../../src/node/limits.ts";
import { GroupError } from "../../../src/node/server/plumbing/groups/control-group.ts";
import { QueueSurface } from "../../support/queues/queue-surface.ts";

/** A queue with one message in flight and one ready. */
async function working() {
  const surface = new QueueSurface();
  await surface.ask("POST", "/queue/q/batch", { messages: [{ data: 1 }, { data: 2 }] });
  const subscribe = (fields: object) =>
    surface.ask("POST", "/queue/q/subscribe", { subscription: 1, epoch: 1, credit: 1, ...fields });
  return { surface, subscribe, shard: surface.queues.local, ack_tokens: [(await surface.take("q")).ack_token] };
}

test("an ack and the next delivery take one log entry", async () => {
  const { subscribe, shard, ack_tokens } = await working();
  const before = shard.machine.appliedIndex;
  expect((await subscribe({ ack_tokens })).body).toMatchObject({ results: ["acknowledged"], messages: [{ data: 2 }] });
  expect(shard.machine.appliedIndex).toBe(before + 1);
});

test("a delivery tells its failures only on request", async () => {
  const { surface, subscribe } = await working();
  await surface.ask("POST", "/queue/q/batch", { messages: [3, 4, 5, 6, 7].map((data) => ({ data })) });
  const requests = [
    (with_failures: boolean) => surface.ask("GET", `/queue/q${with_failures ? "?with_failures=true" : ""}`),
    (with_failures: boolean) => surface.ask("POST", "/queue/q/receive", with_failures ? { with_failures } : {}),
    (with_failures: boolean) => subscribe(with_failures ? { with_failures } : {}),
  ];
  for (const request of requests) {
    expect((await request(false)).text).toMatch(/"visibility_ms":30000(?!.*(failures|last_attempt))/);
    expect((await request(true)).text).toContain('"failures":0,"last_attempt":false');
  }
});

test("a subscribe with acks does not wait", async () => {
  const { surface, subscribe, ack_tokens } = await working();
  await surface.take("q");
  expect((await subscribe({ ack_tokens, wait: 60 })).body).toMatchObject({ results: ["acknowledged"], messages: [] });
});

// Rule R9.
test.each(["busy", "limit", "disk_full"] as const)(
  "a subscribe acks and resumes, but does not deliver: %s",
  async (cause) => {
    const { surface, subscribe, shard, ack_tokens } = await working();
    await subscribe({});
    const { submit } = shard.client;
    if (cause === "busy") surface.http.inFlight = unreserved(nodeLimits.maxPendingRequests);
    else {
      spyOn(shard.client, "submit").mockImplementation((command, options) =>
        queueOperationOptions(command, undefined).reserved === true
          ? submit(command, options)
          : Promise.reject(new GroupError(cause)),
      );
    }
    expect((await subscribe({})).body.error.code).toBe(cause === "busy" ? "limit" : cause);
    expect((await subscribe({ epoch: 2, held: [] })).body).toMatchObject({ messages: [] });
    expect((await subscribe({ epoch: 2, ack_tokens })).body).toMatchObject({ results: ["acknowledged"], messages: [] });
    expect(shard.machine.queues.view("q")).toMatchObject({ acked: 1, returned: 1, inFlight: 0 });
  },
);

test.each([
  { subscription: 0 },
  { epoch: 2 ** 53 },
  { credit: 1_001 },
  { held: ["x"] },
  { ack_tokens: "x" },
  { worker: { name: "é".repeat(limits.maxClientNameBytes / 2 + 1), capacity: 1 } },
  { worker: { name: "w", capacity: 0 } },
])("a subscribe names its bad field: %j", async (fields) => {
  const { status, body } = await (await working()).subscribe(fields);
  expect(status).toBe(400);
  expect(body.error.message).toStartWith(Object.keys(fields)[0]!);
});

test.each(["", "1:1", "0:1:1", "1:1:0", "1:1:2", "1:1e3:1", "1:1:1:1", `${2 ** 53}:1:1`])(
  "request_id=%j is refused",
  async (id) => {
    const { body } = await new QueueSurface().ask("POST", `/queue/q?request_id=${id}`, 1);
    expect(body.error.message).toStartWith("request_id: must be CLIENT:SEQUENCE:FLOOR");
  },
);

test("request_id excludes Idempotency-Key", async () => {
  const { body } = await new QueueSurface().ask("POST", "/queue/q?request_id=1:1:1", 1, {
    headers: { "Idempotency-Key": "k" },
  });
  expect(body.error.message).toBe("request_id: cannot be combined with Idempotency-Key");
});

test("a request_id beyond the window stops a publish, but not an extension", async () => {
  const { surface, ack_tokens } = await working();
  const publish = (sequence: number) => surface.ask("POST", `/queue/q?request_id=1:${sequence}:1`, 1);
  const last = limits.maxRequestWindow;
  expect((await publish(last)).status).toBe(200);
  expect((await publish(last + 1)).body.error.details).toEqual({ limit: "maxRequestWindow" });
  const extended = await surface.ask("POST", "/queue/extend", { ack_tokens, request_id: `1:${last + 2}:1` });
  expect(extended.body).toMatchObject({ results: ["extended"] });
});
