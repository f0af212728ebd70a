import { afterEach, beforeEach, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ApiError } from "../../../../../src/api/errors.ts";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import { readFirstToken, writeFirstToken } from "../../../../../src/node/server/plumbing/access/first-token.ts";
import { adminToken, generateToken, hashToken } from "../../../../../src/node/server/plumbing/access/secret.ts";
import { TokenStore } from "../../../../../src/node/server/plumbing/access/token-store.ts";
import { GroupError } from "../../../../../src/node/server/plumbing/groups/control-group.ts";
import { ask } from "../../../../support/http/app.ts";
import { eventually } from "../../../../support/eventually.ts";
import { GuardedApp, idOf } from "../../../../support/http/guarded-app.ts";
import { samplesOf, valuesOf } from "../../../../support/telemetry/metrics-text.ts";

let node: GuardedApp;
beforeEach(async () => void (node = await GuardedApp.start()));
afterEach(() => node[Symbol.asyncDispose]());

test("each bad token gets a 401 with its reason, which is counted and reported without the token", async () => {
  const expired = await node.token("admin", { lifeMs: 1_000 });
  node.nowMs += 1_000;
  const tokens = { missing: undefined, malformed: expired.slice(0, -1), unknown: generateToken().text, expired };
  for (const [reason, token] of Object.entries(tokens)) {
    const { body, response } = await node.ask(token, "POST /cache/k", { data: 1 });
    expect(body.error).toMatchObject({ code: "unauthorized", details: { reason } });
    expect(response.headers.get("www-authenticate")).toStartWith('Bearer realm="mufakat"');
    expect(node.denials.at(-1)).toMatchObject({ reason, operation: "cache.write", address: "127.0.0.7" });
    expect(JSON.stringify([body, node.denials])).not.toMatch(/[0-9a-f]{32}/);
    const metrics = await (await node.ask(node.first.text, "GET /metrics")).response.text();
    expect(metrics).toContain(`mufakat_access_denials_total{reason="${reason}"} 1`);
    expect(await node.status(token, "GET /healthz")).toBe(200);
  }
});

test("a node whose clock is a day ahead shows its time in the refusal", async () => {
  const token = await node.token("reader", { lifeMs: 3_600_000 });
  node.nowMs += 86_400_000;
  expect((await node.ask(token, "GET /")).body.detail).toMatch(/2027-01-01T01.*clock shows 2027-01-02T00/);
});

test("a request without a token never manages tokens, although an accepting node serves its other requests", async () => {
  await using accepting = await GuardedApp.start(false);
  expect(await accepting.status(undefined, "POST /lock/x")).toBe(200);
  expect(await accepting.status(generateToken().text, "GET /cache/k")).toBe(401);
  expect(await accepting.status(undefined, "POST /tokens?role=admin")).toBe(401);
  expect((await ask(node.group, "POST", "/tokens?role=admin")).body.detail).toContain("Tokens are off");
});

test("a new cluster is ready only once its first token works", async () => {
  await using fresh = new GuardedApp();
  const statuses = async () => [
    await fresh.status(undefined, "GET /readyz"),
    await fresh.status(fresh.first.text, "GET /locks"),
  ];
  expect(await statuses()).toEqual([503, 503]);
  await fresh.gate.store.verify();
  expect(await statuses()).toEqual([503, 503]);
  fresh.gate.tick();
  expect(await statuses()).toEqual([200, 200]);
});

test("ten seconds without a leader leave status, metrics and health to known tokens", async () => {
  const token = await node.token("writer");
  await node.ask(token, "POST /cache/k", { data: 1 });
  node.group.readBarrier = () => Promise.reject(new Error("no leader"));
  node.nowMs = 9_999;
  node.gate.tick();
  expect(await node.status(token, "GET /cache/k")).toBe(200);
  node.nowMs = 10_000;
  for (const line of ["GET /cache/k", "GET /locks?consistency=local", "POST /session"]) {
    const { status, response } = await node.ask(token, line);
    expect([line, status, response.headers.get("retry-after")]).toEqual([line, 503, "1"]);
  }
  for (const line of ["GET /", "GET /metrics", "GET /cluster?consistency=local"]) {
    expect([line, await node.status(token, line), await node.status(generateToken().text, line)]).toEqual([
      line,
      200,
      503,
    ]);
  }
});

test("a restarted node trusts its saved tokens over an older snapshot, and no token if they are damaged", async () => {
  const revoked = await node.token("reader");
  const snapshot = Object.create(node.options.machine, {
    access: { value: { table: node.options.machine.access.table } },
  });
  await node.revoke(revoked);
  const created = await node.token("reader");
  node.gate.tick();
  const known = (store: TokenStore) => [revoked, created].map((token) => store.find(hashToken(token)) !== undefined);
  expect(known(new TokenStore({ ...node.options, machine: snapshot }))).toEqual([false, true]);
  writeFileSync(join(node.options.directory, "known-tokens"), "AAAAAAAAAAAA");
  const store = new TokenStore(node.options);
  expect(known(store)).toEqual([false, false]);
  await store.verify();
  expect(known(store)).toEqual([false, true]);
});

test.each(["revoked", "expired"])("waits and downloads end when their token is %s", async (fate) => {
  const token = await node.token("operator", { lifeMs: 5_000 });
  await node.ask(node.first.text, "POST /lock/x");
  const waits = ["POST /lock/x?timeout=60", "GET /queue/q?wait=60", "GET /lock/y?wait=60&after=0"].map((line) =>
    node.ask(token, line),
  );
  const download = (await node.ask(token, "GET /cluster/backup")).response;
  await eventually(() => node.gate.watches.size === 3 && node.group.observers.count === 1, { what: "the waits" });
  if (fate === "revoked") await node.revoke(token);
  else node.nowMs += 5_000;
  node.gate.tick();
  for (const { body } of await Promise.all(waits)) expect(body.detail).toContain(fate);
  expect(await download.bytes().catch(String)).toContain(fate);
  expect([node.group.state.locks.counts.waiters, node.gate.watches.size]).toEqual([0, 0]);
});

test("a rate limit refuses new work until the budget refills, but no keepalive, ack or release", async () => {
  const token = await node.token("writer", { rate: 4 });
  const session = String((await node.ask(token, "POST /session")).body["session"]);
  await node.ask(token, `POST /lock/x?session=${session}`);
  await node.ask(token, "POST /queue/q", {});
  const receipt = String((await node.ask(token, "GET /queue/q")).body["ack_token"]);
  for (const line of ["GET /cache/k", "POST /queue/q/subscribe?subscription=1&epoch=1&credit=1"]) {
    expect((await node.ask(token, line)).body.error).toMatchObject({ code: "limit", details: { limit: "tokenRate" } });
  }
  for (const line of [`PUT /session/${session}`, `POST /queue/ack/${receipt}`, `DELETE /lock/x?session=${session}`]) {
    expect([line, await node.status(token, line)]).toEqual([line, 200]);
  }
  node.nowMs += 250;
  expect([await node.status(token, "GET /locks"), await node.status(token, "GET /locks")]).toEqual([200, 429]);
});

test("the observer gets only the fields that an operation audits", async () => {
  const admin = node.first.text;
  await node.ask(admin, "POST /lock/x?owner=s/w&value=secret");
  await node.ask(admin, "POST /queue/q/purge?request_id=1:1:1");
  const [, acquired, purged, ...others] = node.acts;
  expect(acquired?.input).toEqual({ lock_name: "x", owner: "s/w" });
  expect(purged?.input).toEqual({ queue: "q", part: "live" });
  expect(purged?.output).toEqual({ status: "purged", queue: "q", purged: 0 });
  expect(others).toEqual([]);
});

test("the observer learns of administrative acts only, without secrets", async () => {
  const admin = node.first.text;
  const token = String((await node.ask(admin, "POST /tokens?role=writer&label=s")).body["token"]);
  await node.ask(token, "POST /lock/x?owner=w");
  for (const line of [
    "GET /locks",
    "DELETE /lock/x?owner=s/w",
    "DELETE /lock/x?fencing_token=1",
    "GET /cluster/backup",
  ])
    await node.ask(admin, line);
  expect(node.acts).toMatchObject([
    { operation: "tokens.adopt", input: { id: idOf(admin) } },
    { operation: "tokens.create", result: "started" },
    { operation: "tokens.create", tokenId: idOf(admin), address: "127.0.0.7", output: { id: idOf(token) } },
    { operation: "locks.release", input: { owner: "s/w" }, result: "ok" },
    { operation: "locks.release", result: "not_held" },
    { operation: "cluster.backup", result: "started" },
  ]);
  expect(JSON.stringify(node.acts)).not.toContain("mfk_");
});

test("a change of validators needs an operator and is audited, also as a plain entry", async () => {
  const line = `POST /pbft/request?timestamp=1&public_key=${"a".repeat(64)}&signature=${"b".repeat(128)}`;
  const change = { replaces_validator_set: 1, validators: [] };
  const [writer, operator] = [await node.token("writer"), await node.token("operator")];
  await node.ask(operator, line, { pay: 1 });
  await node.ask(operator, line, change);
  expect(node.acts.filter(({ operation }) => operation === "ledger.submit")).toMatchObject([
    { tokenId: idOf(operator), input: { public_key: "a".repeat(64) } },
  ]);
  expect(await node.status(writer, line, change)).toBe(403);
  expect(await node.status(writer, "POST /pbft/request", change)).not.toBe(403);
});

test.each(["cancelled", "unauthorized"])("a download that ends as %s is reported so, once", async (result) => {
  const token = await node.token("operator");
  const { response } = await node.ask(token, "GET /cluster/backup");
  if (result === "cancelled") await response.body?.cancel();
  else {
    await node.revoke(token);
    node.gate.tick();
    await expect(response.bytes()).rejects.toThrow();
  }
  const results = () => node.acts.filter(({ operation }) => operation === "cluster.backup").map((act) => act.result);
  await eventually(() => results().length > 1, { what: "the outcome" });
  expect<unknown>(results()).toEqual(["started", result]);
});

test.each<object>([
  { role: "root" },
  { allow: [] },
  { allow: ["lock:a"] },
  { allow: ["locks:"] },
  { allow: ["locks:*.a"] },
  { allow: ["ledger:a"] },
  { allow: ["locks:a"], role: "admin" },
  { label: "a/b" },
  { expires: 0 },
  { rate: 0 },
])("a token with %j is refused by the field's name", async (fields) => {
  const { body } = await node.ask(node.first.text, "POST /tokens", { role: "reader", ...fields });
  expect(body.detail).toStartWith(Object.keys(fields)[0]!);
});

test("a token file given as the access file is refused without being quoted", () => {
  const { token, access } = writeFirstToken(node.options.directory);
  expect(readFirstToken(access).hash).toHaveLength(64);
  expect(() => readFirstToken(token)).toThrow(/^(?!.*mfk_).*does not hold the hash of a token/);
});

test("a restored node ignores an older access file, says so once, and is ready", async () => {
  const first = readFirstToken(writeFirstToken(node.options.directory).access);
  node.group["machine"].access.replaceTokens(adminToken(generateToken(), Date.now() + 1));
  const warnings: string[] = [];
  const store = new TokenStore({ ...node.options, first, log: { info() {}, warn: (_, text) => warnings.push(text) } });
  await store.verify();
  await store.verify();
  store.tick();
  expect([store.find(first.hash), store.obstacle]).toEqual([undefined, undefined]);
  expect(warnings).toEqual([expect.stringContaining("token bootstrap")]);
});

test("below the base level, the first token shows the status and nothing else", async () => {
  await using fresh = new GuardedApp();
  Object.defineProperty(fresh.options.machine, "featureLevel", { value: 1 });
  expect(await fresh.status(fresh.first.text, "GET /")).toBe(503);
  await fresh.gate.store.verify();
  fresh.gate.tick();
  for (const line of ["GET /cluster", "GET /metrics"]) expect(await fresh.status(fresh.first.text, line)).toBe(200);
  for (const line of ["GET /cache/k", "POST /tokens?role=admin"]) {
    expect((await fresh.ask(fresh.first.text, line)).body.detail).toContain("not stored yet");
  }
  expect(await fresh.status(generateToken().text, "GET /")).toBe(401);
});

test.each([
  ["disk is full", new GroupError("disk_full")],
  ["control group has stopped", new ApiError("group_stopped")],
])("a node whose %s names that cause instead of a missing leader", async (cause, error) => {
  node.group.readBarrier = () => Promise.reject(error);
  node.nowMs = 10_000;
  await node.gate.store.verify();
  expect((await node.ask(node.first.text, "GET /locks")).body.detail).toContain(cause);
});

test("an admin's act waits until its start is recorded", async () => {
  const seen: [string, number][] = [];
  node.gate.observer!.acted = async ({ result }) => {
    await new Promise(setImmediate);
    seen.push([result, node.options.machine.access.table.tokens.length]);
  };
  await node.ask(node.first.text, "POST /tokens?role=admin");
  expect(seen).toEqual([
    ["started", 1],
    ["ok", 2],
  ]);
});

test("expired tokens make room for new ones, the longest expired first", async () => {
  const create = () => node.ask(node.first.text, "POST /tokens?role=reader");
  const [later, sooner] = [
    await node.token("reader", { lifeMs: 2_000 }),
    await node.token("reader", { lifeMs: 1_000 }),
  ];
  for (let count = 3; count < limits.maxAccessTokens; count++) await node.token("reader");
  expect((await create()).body.error).toMatchObject({ code: "limit", details: { limit: "maxAccessTokens" } });
  node.nowMs = 2_000;
  expect((await create()).status).toBe(200);
  const reasonOf = async (token: string) => (await node.ask(token, "GET /")).body.error.details?.["reason"];
  expect([await reasonOf(sooner), await reasonOf(later)]).toEqual(["unknown", "expired"]);
  expect((await Promise.all([create(), create()])).map(({ status }) => status)).toContainAllValues([200, 429]);
  expect(node.options.machine.access.table.tokens).toHaveLength(limits.maxAccessTokens);
});

test("a token counts as expiring for 14 days or the last quarter of its life, whichever is less", async () => {
  const dayMs = 86_400_000;
  const figuresAt = async (days: number) => {
    node.nowMs = days * dayMs;
    const samples = samplesOf(await (await node.ask(node.first.text, "GET /metrics")).response.text());
    const ends = valuesOf(samples, "mufakat_token_expiry_timestamp_seconds");
    return [
      ...valuesOf(samples, "mufakat_tokens_expiring"),
      ...ends.map((end) => (end * 1000 - Date.UTC(2027, 0)) / dayMs),
    ];
  };
  for (const days of [90, 4]) await node.token("reader", { lifeMs: days * dayMs });
  expect(await figuresAt(2.9)).toEqual([0, 4]);
  expect(await figuresAt(3.1)).toEqual([1, 4]);
  expect(await figuresAt(75)).toEqual([0, 90]);
  expect(await figuresAt(77)).toEqual([1, 90]);
  expect(await figuresAt(90)).toEqual([0]);
});

test("once no admin token is left, refusals advise `token bootstrap` instead of `token create`", async () => {
  const [reader, admin] = [await node.token("reader"), await node.token("admin", { lifeMs: 1_000 })];
  await node.revoke(node.first.text);
  expect((await node.ask(node.first.text, "GET /tokens")).body.detail).toContain("mufakat token create");
  node.nowMs = 1_000;
  for (const token of [node.first.text, admin, reader]) {
    const { detail } = (await node.ask(token, "GET /tokens")).body;
    expect(detail).toContain("mufakat token bootstrap");
    expect(detail).not.toContain("token create");
  }
});

test("only a refusal because of the token has a challenge, with the error code of RFC 6750", async () => {
  const token = await node.token("reader", { allow: ["locks:a"] });
  const challengeOf = async (...request: Parameters<GuardedApp["ask"]>) =>
    (await node.ask(...request)).response.headers.get("www-authenticate");
  expect(await challengeOf(undefined, "GET /locks")).toBe('Bearer realm="mufakat"');
  expect(await challengeOf("x", "GET /locks")).toBe('Bearer realm="mufakat", error="invalid_token"');
  for (const line of ["POST /lock/a", "GET /lock/b", "GET /cache/k", "GET /cluster/backup"]) {
    expect(await challengeOf(token, line)).toBe('Bearer realm="mufakat", error="insufficient_scope"');
  }
  expect(await challengeOf(token, "GET /lock/a", undefined, { origin: "http://other" })).toBeNull();
});
