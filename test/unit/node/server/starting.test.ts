import { expect, test } from "bun:test";
import { join } from "node:path";
import { createApp } from "../../../../routes/app.ts";
import type { Steps } from "../../../../src/core/kernel/steps.ts";
import { startNode } from "../../../../src/node/server/assembly/node.ts";
import { answerStarting, runWithPauses } from "../../../../src/node/server/assembly/startup/starting.ts";
import { eventually } from "../../../support/eventually.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

test("a node passes health checks before it has joined or loaded data, and rejects other requests", async () => {
  using temporary = temporaryDirectory();
  const [port = 0, peerPort = 0, nowhere = 0] = freePorts(3);
  const listen = { host: "127.0.0.1", port };
  const peerListen = { host: "127.0.0.1", port: peerPort };
  const stop = new AbortController();
  const quiet = { debug() {}, info() {}, warn() {}, error: console.error };
  const configuration = {
    nodeId: "node4",
    clusterName: undefined,
    members: undefined,
    dataDirectory: join(temporary.path, "data"),
    listen,
    advertise: listen,
    peerListen,
    peerAddress: peerListen,
    join: `http://127.0.0.1:${nowhere}`,
    insecure: false,
    heartbeatIntervalMs: 50,
    electionTimeoutMs: 1_000,
  };
  const started = startNode(configuration, { createApp, log: quiet, signal: stop.signal });
  const url = `http://127.0.0.1:${port}`;
  await eventually(async () => (await fetch(`${url}/healthz`).catch(() => undefined))?.status === 200, {
    what: "life",
  });
  for (const path of ["/readyz", "/", "/lock/a", "/metrics"]) {
    const { status, headers } = await fetch(url + path);
    expect([path, status, headers.get("retry-after")]).toEqual([path, 503, "1"]);
  }
  stop.abort(new Error("stop"));
  await expect(started).rejects.toThrow("stop");
  await expect(fetch(`${url}/healthz`)).rejects.toThrow();
});

test("only health checks succeed on a starting node", async () => {
  const answer = (method: string, path: string): Response =>
    answerStarting(new Request(`http://127.0.0.1${path}`, { method }));
  for (const path of ["/healthz", "/health", "/v1/healthz"]) expect(answer("GET", path).status).toBe(200);
  expect(answer("HEAD", "/healthz").status).toBe(200);
  expect(await answer("GET", "/healthz").json()).toEqual({ status: "ok" });
  expect(answer("POST", "/healthz").status).toBe(503);
  expect(await answer("POST", "/queue/q").json()).toMatchObject({ error: { code: "not_ready" } });
});

test("a starting node passes HTTP/1.0 health checks, which omit Host and may use OPTIONS", () => {
  const answer = (method: string, path: string): number => {
    const request = new Request("http://localhost/", { method });
    // This is how Bun presents a request without Host.
    Object.defineProperty(request, "url", { value: path });
    return answerStarting(request).status;
  };
  expect([answer("GET", "/healthz"), answer("OPTIONS", "/healthz"), answer("OPTIONS", "/")]).toEqual([200, 200, 200]);
  expect([answer("GET", "/readyz"), answer("OPTIONS", "/readyz"), answer("GET", "/")]).toEqual([503, 503, 503]);
});

/** Steps of 5 ms. */
function* busy(steps: number, ended: () => void): Steps<string> {
  try {
    for (let i = 0; i < steps; i++) {
      Bun.sleepSync(5);
      yield;
    }
    return "done";
  } finally {
    ended();
  }
}

test("long startup work yields to requests and can be aborted", async () => {
  let others = 0;
  const other = setInterval(() => others++, 1);
  expect(
    await runWithPauses(
      busy(40, () => {}),
      undefined,
    ),
  ).toBe("done");
  clearInterval(other);
  expect(others).toBeGreaterThan(2);

  const stop = new AbortController();
  let isEnded = false;
  const work = runWithPauses(
    busy(1_000, () => (isEnded = true)),
    stop.signal,
  );
  stop.abort(new Error("SIGTERM"));
  await expect(work).rejects.toThrow("SIGTERM");
  expect(isEnded).toBe(true);
});
