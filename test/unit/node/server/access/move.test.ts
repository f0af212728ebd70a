/** Tests a cluster while it moves from `--insecure` to tokens and TLS. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { eventually } from "../../../../support/eventually.ts";
import { GuardedApp } from "../../../../support/http/guarded-app.ts";
import { samplesOf, valuesOf } from "../../../../support/telemetry/metrics-text.ts";

let node: GuardedApp;
let token: string;
beforeEach(async () => {
  node = await GuardedApp.start(false);
  token = await node.token("writer", { label: "billing" });
});
afterEach(() => node[Symbol.asyncDispose]());

async function insecure(missing: string): Promise<number[]> {
  const { response } = await node.ask(node.first.text, "GET https://localhost/metrics");
  return valuesOf(samplesOf(await response.text()), "mufakat_insecure_requests_total", { missing });
}

describe.each([
  ["a lock", "/lock/x?timeout=0", undefined, "/lock/x"],
  ["a shared lock", "/lock/x?timeout=0&lock_type=shared", undefined, "/lock/x"],
  ["a multi-lock", "/locks?timeout=0", { locks: [{ name: "x" }, { name: "y" }] }, "/lock/x"],
  ["a permit", "/semaphore/x?timeout=0&limit=2", undefined, "/semaphore/x"],
])("%s from before the token", (_, target, body, path) => {
  const acquire = (sender: string | undefined, holder: string) => node.ask(sender, `POST ${target}&${holder}`, body);

  test.each([
    ["worker-1", "owner=worker-1"],
    ["host/7", "session=owner:host/7"],
    ["w".repeat(256), `owner=${"w".repeat(256)}`],
  ])("is renewed and released by its owner (%#)", async (owner, holder) => {
    await acquire(undefined, `owner=${owner}`);
    const { holds } = node.group.state.locks.counts;
    expect((await acquire(token, `owner=${owner}`)).body).toMatchObject({ owner });
    expect(node.group.state.locks.counts.holds).toBe(holds);
    expect(await node.status(token, `DELETE ${path}?${holder}`)).toBe(200);
    expect(await insecure("label")).toEqual([2]);
  });

  test("is renewed and released by its session", async () => {
    const session = String((await node.ask(undefined, "POST /session")).body["session"]);
    await acquire(undefined, `session=${session}`);
    expect((await acquire(token, `session=${session}`)).status).toBe(200);
    for (const line of [`PUT /session/${session}`, `DELETE ${path}?session=${session}`, `DELETE /session/${session}`]) {
      expect([line, await node.status(token, line)]).toEqual([line, 200]);
    }
  });

  test("is out of a writer's reach on a node that requires tokens", async () => {
    await acquire(undefined, "owner=w");
    Object.assign(node.gate, { isRequired: true });
    expect((await acquire(token, "owner=w")).body["owner"]).not.toBe("w");
    await node.ask(token, `DELETE ${path}?owner=w`);
    expect(await node.status(token, `DELETE ${path}?owner=w`)).toBe(403);
  });
});

test("a new hold gets the label beside an earlier one, and another label cannot touch it", async () => {
  await node.ask(undefined, "POST /semaphore/x?limit=1&owner=w");
  expect((await node.ask(token, "POST /lock/x?owner=w")).body["owner"]).toBe("billing/w");
  const other = await node.token("writer");
  for (const owner of ["w", "billing/w"]) {
    expect(await node.status(other, `POST /lock/x?timeout=0&owner=${owner}`)).toBe(423);
    expect(await node.status(other, `DELETE /lock/x?owner=${owner}`)).toBe(403);
  }
});

test("a waiter keeps its place", async () => {
  await node.ask(undefined, "POST /lock/x?owner=holder");
  const first = node.ask(undefined, "POST /lock/x?owner=w");
  await eventually(() => node.group.state.locks.counts.waiters === 1, { what: "the waiter" });
  const second = node.ask(token, "POST /lock/x?owner=w");
  await eventually(async () => (await insecure("label"))[0] === 1, { what: "its repeat" });
  await node.ask(undefined, "DELETE /lock/x?owner=holder");
  expect((await second).body["fencing_token"]).toBe((await first).body["fencing_token"]);
});

test("a node catches up before it decides that an owner has no earlier hold", async () => {
  const readBarrier = node.group.readBarrier.bind(node.group);
  node.group.readBarrier = () => node.ask(undefined, "POST /lock/x?owner=w").then(readBarrier);
  expect((await node.ask(token, "POST /lock/x?owner=w&timeout=0")).body["owner"]).toBe("w");
  node.group.readBarrier = () => Promise.reject(new Error("no leader"));
  expect((await node.ask(token, "POST /lock/y?owner=w")).body.error.code).toBe("no_leader");
});

test.each(["writer", "operator"] as const)("a retry gets its first result with the token of a %s", async (role) => {
  const sender = await node.token(role);
  for (const line of ["POST /session", "POST /lock/a?timeout=0", "POST /lock/b?owner=w", "DELETE /lock/b?owner=w"]) {
    const headers = { "idempotency-key": line };
    const { session, fencing_token } = (await node.ask(undefined, line, {}, headers)).body;
    const { status, body } = await node.ask(sender, line, {}, headers);
    expect([line, status, body["session"], body["fencing_token"]]).toEqual([line, 200, session, fencing_token]);
  }
});

test("a release of an earlier hold can be retried", async () => {
  await node.ask(undefined, "POST /lock/x?owner=w");
  const release = () => node.status(token, "DELETE /lock/x?owner=w", {}, { "idempotency-key": "k" });
  expect([await release(), await release()]).toEqual([200, 200]);
});

test("a worker extends, keeps and acks the deliveries of its earlier subscription", async () => {
  await node.ask(undefined, "POST /queue/q", {});
  const subscribe = "POST /queue/q/subscribe?subscription=1&wait=0&credit=1";
  const [{ ack_token }] = (await node.ask(undefined, `${subscribe}&epoch=1`)).body["messages"] as [
    { ack_token: string },
  ];
  expect(await node.status(token, "POST /queue/extend", { ack_token, visibility: 60 })).toBe(200);
  expect((await node.ask(token, `${subscribe}&epoch=2`, { held: [ack_token] })).body["messages"]).toEqual([]);
  const { results } = (await node.ask(token, `${subscribe}&epoch=2`, { ack_tokens: [ack_token] })).body;
  expect(results).toEqual(["acknowledged"]);
});

test("each request without a token or TLS is counted once, except for health checks", async () => {
  const counts = async () => [...(await insecure("token")), ...(await insecure("tls"))];
  expect(await counts()).toEqual([0, 0]);
  const send = async (sender: string | undefined, origin: string) => {
    // The second write leaves the fast path after its body is read.
    for (const body of [{ data: 1 }, { data: 1, ttl: 60 }]) await node.ask(sender, `POST ${origin}/cache/k`, body);
    for (const path of ["/cache/k", "/cache/absent", "/locks", "/healthz", "/readyz"])
      await node.ask(sender, `GET ${origin}${path}`);
  };
  await send(token, "https://localhost");
  expect(await counts()).toEqual([0, 0]);
  await send(undefined, "https://localhost");
  expect(await counts()).toEqual([5, 0]);
  await send(token, "http://localhost");
  expect(await counts()).toEqual([5, 5]);
});
