import { expect, test } from "bun:test";
import { scripted } from "../../../support/client/scripted-nodes.ts";

test("a claim repeats an unanswered request under the same owner, and never renews or releases", async () => {
  const { cluster, sent, end, clock } = scripted({ a: "outcome_unknown", b: "ok", c: "ok" });
  expect(await end(cluster.claim("job", { keepMs: 1_000 }))).toBe(true);
  await end(new Promise<void>((resolve) => clock.after(5_000, resolve)).then(() => cluster.close()));
  const request = { lock_name: "job", owner: sent[0]!.input["owner"], ttl: 1, timeout: 0 };
  expect(sent.map(({ input }) => input)).toEqual([request, request]);
});

test("a claim that fails with an unknown outcome is released twice, so that another process can win", async () => {
  const { cluster, sent, end, outputs, clock } = scripted({ a: "ok", b: "ok", c: "ok" });
  outputs["locks.acquire"] = "waits";
  const failure = await end(cluster.claim("job", { keepMs: 60_000, timeoutMs: 100 }));
  expect(failure).toMatchObject({ code: "outcome_unknown", outcome: "unknown" });
  await end(new Promise<void>((resolve) => clock.after(3_000, resolve)));
  const release = { lock_name: "job", owner: sent[0]!.input["owner"] };
  expect(sent.slice(-2).map(({ input }) => input)).toEqual([release, release]);
});

test("a claim that takes longer than its time is not won, because another may have come and gone", async () => {
  const { cluster, end, timing } = scripted({ a: "ok", b: "ok", c: "ok" });
  timing.replyMs = 600;
  expect(await end(cluster.claim("job", { keepMs: 500 }))).toMatchObject({ code: "lock_lost" });
});
