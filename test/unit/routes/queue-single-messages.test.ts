import { describe, expect, test } from "bun:test";
import { deadMessages } from "../../../src/api/queues/views.ts";
import { showMessage } from "../../../src/api/queues/single-messages.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { QueueSurface } from "../../support/queues/queue-surface.ts";

function surface() {
  const made = new QueueSurface();
  return { queues: made.queues, ask: made.ask.bind(made), take: made.take.bind(made) };
}

const coded = (status: number, code: string) => ({ status, body: { error: { code } } });

describe("/queue/:name/messages/:id", () => {
  test("returns one message verbatim, in any state", async () => {
    const { ask } = surface();
    await ask("POST", "/queue/a%2Fb?delay=60", '{"n": 1.0}');
    const { text, body } = await ask("GET", "/queue/a%2Fb/messages/3-1");
    expect(text).toContain('"data":{"n": 1.0}');
    expect(showMessage.output.parse(body)).toMatchObject({
      queue: "a/b",
      id: "3-1",
      state: "delayed",
      due_in_ms: 60_000,
    });
  });

  test("drops a delayed message, and returns 404 for an unknown one", async () => {
    const { ask, queues } = surface();
    await ask("POST", "/queue/x?delay=60", "1");
    expect(await ask("DELETE", "/queue/x/messages/3-1")).toMatchObject({
      status: 200,
      body: { status: "dropped", id: "3-1" },
    });
    queues.advance(60_000);
    expect(await ask("GET", "/queue/x")).toMatchObject({ body: { status: "empty" } });
    for (const id of ["3-1", "3-9999999999999999", "4-1", "%22%0a"]) {
      expect(await ask("DELETE", `/queue/x/messages/${id}`)).toMatchObject(coded(404, "not_found"));
      expect(await ask("GET", `/queue/x/messages/${id}`)).toMatchObject(coded(404, "not_found"));
      expect(await ask("POST", `/queue/x/messages/${id}/redrive`)).toMatchObject(coded(404, "not_found"));
    }
  });

  test("ends the wait of a group's first message, or lets the group go on without it", async () => {
    const { ask, take } = surface();
    for (const data of [1, 2]) await ask("POST", "/queue/x?group=g", data);
    const putOff = async () => ask("POST", `/queue/nack/${(await take("x")).ack_token}?delay=3600`);
    await putOff();
    expect(await ask("POST", "/queue/x/messages/3-1/promote")).toMatchObject({ body: { status: "ready" } });
    await putOff();
    expect(await ask("POST", "/queue/x/messages/3-1/dead-letter")).toMatchObject({ body: { status: "dead" } });
    expect(await take("x")).toMatchObject({ data: 2 });
    expect((await ask("GET", "/queue/x/messages/3-1")).body).toMatchObject({ state: "dead", attempt: 2, data: 1 });
    for (const action of ["promote", "dead-letter"]) {
      expect(await ask("POST", `/queue/x/messages/3-1/${action}`)).toMatchObject(coded(404, "not_found"));
      expect(await ask("POST", `/queue/x/messages/3-2/${action}`)).toMatchObject(coded(409, "message_in_flight"));
    }
  });

  test("returns 409 for dropping a message in flight or redriving a live one", async () => {
    const { ask, take } = surface();
    await ask("POST", "/queue/x", "1");
    await take("x");
    expect(await ask("DELETE", "/queue/x/messages/3-1")).toMatchObject(coded(409, "message_in_flight"));
    expect(await ask("POST", "/queue/x/messages/3-1/redrive")).toMatchObject(coded(409, "not_dead_letter"));
  });
});

describe("the reason of a nack", () => {
  test("is shown with the dead letter, truncated to the limit", async () => {
    const { ask, take } = surface();
    await ask("PUT", "/queue/x/settings", { max_deliveries: 1 });
    const reasons = ["no such address", "ä".repeat(limits.maxReasonBytes), ""];
    for (const reason of reasons) {
      await ask("POST", "/queue/x", "1");
      const { ack_token } = await take("x");
      expect(await ask("POST", "/queue/nack", { ack_token, reason })).toMatchObject({ status: 200 });
    }
    const { messages } = deadMessages.output.parse((await ask("GET", "/queue/x/dead")).body);
    expect(messages.map(({ reason }) => reason)).toEqual([
      "no such address",
      "ä".repeat(limits.maxReasonBytes / 2),
      undefined,
    ]);
  });

  test("is rejected for an unstarted delivery", async () => {
    const { ask, take } = surface();
    await ask("POST", "/queue/x", "1");
    const { ack_token } = await take("x");
    const refused = await ask("POST", "/queue/nack", { ack_token, unstarted: true, reason: "why" });
    expect(refused).toMatchObject(coded(400, "bad_request"));
  });
});

describe("an expiry that is not after the delay", () => {
  test("is rejected by name on every publishing route", async () => {
    const { ask } = surface();
    const fields = { delay: 60, expires: 60 };
    const refused = [
      await ask("POST", "/queue/x?delay=60&expires=60", "1"),
      await ask("POST", "/queue/x/batch", { messages: [{ data: 1 }, { data: 2, ...fields }] }),
      await ask("PUT", "/queue/x/schedules/s", { cron: "* * * * *", data: 1, ...fields }),
    ];
    for (const reply of refused) {
      expect(reply).toMatchObject(coded(400, "bad_request"));
      expect(reply.text).toContain("must be longer than `delay`");
    }
    expect(refused[1]!.text).toContain("messages.1.expires");
    expect(await ask("POST", "/queue/x?delay=60&expires=60.001", "1")).toMatchObject({ status: 200 });
  });
});
