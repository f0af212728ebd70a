/** What a stopping node answers to waiting HTTP requests, and how it counts those answers. */
import { expect, test } from "bun:test";
import { createApp } from "../../../routes/app.ts";
import { ApiError } from "../../../src/api/errors.ts";
import { ChurnSet } from "../../../src/core/kernel/churn.ts";
import type { Interrupt } from "../../../src/core/kernel/interrupt.ts";
import { endWaits } from "../../../src/node/server/plumbing/dispatch/waits.ts";
import { HttpStatistics } from "../../../src/node/server/plumbing/telemetry/http-statistics.ts";
import { ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";
import { eventually } from "../../support/eventually.ts";
import { metricsOver } from "../../support/http/run-over.ts";

function nodeThat(run: () => Promise<never>, stopCause?: "planned" | "failed") {
  const waits = new ChurnSet<Interrupt>();
  const statistics = new HttpStatistics();
  const metrics = metricsOver({ group: new ScriptedControlGroup() }, statistics);
  const app = createApp({
    run,
    metrics,
    statistics,
    waits,
    stopCause: () => stopCause,
    backups: { open: run },
    allowedHosts: [],
  });
  const counted = async (): Promise<string | undefined> =>
    /^mufakat_requests_total.*status="(\d+)"\} 1$/m.exec(await (await app.request("/metrics")).text())?.[1];
  return { app, waits, counted };
}

test("a ledger request that still waits is told that it may yet take effect", async () => {
  const { app, waits, counted } = nodeThat(() => new Promise(() => {}), "planned");
  const replying = app.request("/pbft/request", { method: "POST", body: "{}" });
  await eventually(() => waits.size === 1, { what: "the request waits" });
  endWaits(waits);
  await eventually(() => waits.size === 0, { what: "the request ends" });
  const reply = await replying;
  expect([reply.status, await reply.text()]).toEqual([504, expect.stringContaining("may still take effect")]);
  expect(await counted()).toBe("499");
});

test("a ledger request does not watch its client, since it cannot be cancelled", async () => {
  const { app, waits } = nodeThat(() => new Promise(() => {}), "planned");
  const client = new AbortController();
  const replying = app.request("/pbft/request", { method: "POST", body: "{}", signal: client.signal });
  await eventually(() => waits.size === 1, { what: "the request waits" });
  client.abort();
  expect([...waits].map(({ aborted }) => aborted)).toEqual([false]);
  endWaits(waits);
  expect((await replying).status).toBe(504);
});

test.each([
  ["outcome_unknown", "planned", "499"],
  ["no_leader", "planned", "499"],
  ["internal", "planned", "500"],
  ["no_leader", "failed", "503"],
  ["outcome_unknown", undefined, "504"],
] as const)("%s from a node that stops (%p) is counted as %s", async (code, stopCause, status) => {
  const error = new ApiError(code);
  const { app, counted } = nodeThat(() => Promise.reject(error), stopCause);
  expect((await app.request("/lock/x?timeout=30", { method: "POST" })).status).toBe(error.status);
  expect(await counted()).toBe(status);
});

test.each(["planned", "failed"] as const)("a %s stop is not reported as a cluster without a leader", async (cause) => {
  const { app } = nodeThat(() => Promise.reject(new ApiError("no_leader")), cause);
  const reply = await app.request("/lock/x", { method: "POST" });
  expect(await reply.json()).toMatchObject({ error: { code: "no_leader", details: { reason: "stopping" } } });
});
