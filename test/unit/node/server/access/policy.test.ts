import { afterEach, beforeEach, expect, test } from "bun:test";
import { addFlow } from "../../../../../src/api/job-queue/flows.ts";
import { registry } from "../../../../../routes/registry.ts";
import { eventually } from "../../../../support/eventually.ts";
import { GuardedApp } from "../../../../support/http/guarded-app.ts";

let node: GuardedApp;
beforeEach(async () => void (node = await GuardedApp.start()));
afterEach(() => node[Symbol.asyncDispose]());

/** A request line for each route of the router. The actions of SQS have no path, and tests of their own. */
function everyRoute(): string[] {
  return [
    ...new Set(
      node.app.routes
        .filter(({ path }) => !path.startsWith("/sqs "))
        .map(({ method, path }) => `${method} ${path.replace(" ", "/").replaceAll(/:\w+/g, "1")}`),
    ),
  ];
}

test("every change that needs an operator or an admin is audited", () => {
  const changes = registry
    .map(({ operation }) => operation)
    .filter(({ access, retry }) => retry !== "read" && /operator|admin/.test(`${access.role} ${access.raised?.role}`));
  expect(changes.length).toBeGreaterThan(10);
  expect(changes.filter(({ audit }) => audit === false).map(({ name }) => name)).toEqual([]);
});

test("every route but the health checks, the docs and the upgrade needs a token", async () => {
  const open = /^OPTIONS |^GET (\/v1)?\/(health|healthz|readyz|connect|openapi\.json|docs|docs\/1)$/;
  expect(everyRoute().length).toBeGreaterThan(150);
  for (const line of everyRoute()) {
    const expected = !open.test(line) ? 401 : line.endsWith("/connect") ? 400 : 200;
    expect([line, await node.status(undefined, line)]).toEqual([line, expected]);
  }
});

test("a reader can use no route that changes anything", async () => {
  const reader = await node.token("reader");
  const changes = everyRoute().filter(
    (line) => !/^(GET|OPTIONS) |\/(cache|cache-loan|jobs\/ask|search|errors|store\/1\/read)$/.test(line),
  );
  for (const line of [...changes, "GET /queue/q", "GET /cluster/backup", "GET /tokens"]) {
    const { body } = await node.ask(reader, line, line.startsWith("GET") ? undefined : { data: 1 });
    expect([line, body.error.details?.["reason"]]).toEqual([line, "role"]);
  }
  const { body } = await node.ask(reader, "POST /cache-loan", { intent: "reading" });
  expect(body.error.details).toEqual({ reason: "grant", grant: "near-cache:*" });
  const get = { op: "get", key: "k" };
  expect(await node.status(reader, "POST /cache", { operations: [get] })).toBe(200);
  expect(await node.status(reader, "POST /cache", { operations: [get, { op: "delete", key: "k" }] })).toBe(403);
  expect(await node.status(reader, "GET /locks")).toBe(200);
});

test("a backup token can use only the routes that a backup needs", async () => {
  const token = await node.token("backup");
  const allowed: string[] = [];
  for (const line of everyRoute()) {
    if ((await node.status(undefined, line)) === 401 && (await node.status(token, line)) !== 403) allowed.push(line);
  }
  expect(new Set(allowed.map((line) => line.replace("/v1", "")))).toEqual(
    new Set(["GET /cluster", "GET /cluster/backup", "POST /cluster/backups"]),
  );
  expect(await node.status(node.first.text, "POST /tokens", { role: "backup", allow: ["locks:a"] })).toBe(400);
});

test.each([
  ["POST /cluster/backups", "writer", "operator"],
  ["POST /queue/q/purge", "writer", "operator"],
  ["DELETE /queue/q/messages/1", "writer", "operator"],
  ["POST /cluster/transfer", "writer", "operator"],
  ["GET /cluster/backup", "writer", "operator"],
  ["DELETE /cluster/nodes/node9", "operator", "admin"],
  ["POST /tokens?role=reader", "operator", "admin"],
] as const)("%s is refused to the role %s and names the role %s", async (line, lower, role) => {
  expect((await node.ask(await node.token(lower), line)).body.error.details).toEqual({ reason: "role", role });
  expect(await node.status(await node.token(role), line)).not.toBe(403);
});

test("the access of an operation names the field in its path", () => {
  const named = registry.filter(({ segments }) => /^(lock_name|semaphore|resource|queue|key)$/.test(segments[0] ?? ""));
  expect(named.length).toBeGreaterThan(30);
  for (const { operation, segments } of named) {
    // Validation turns a flow into a list of jobs, which begins with the root.
    const input = operation === addFlow ? addFlow.input.parse({ queue: "x:x" }) : { [segments[0]!]: "x" };
    const names = [operation === addFlow ? "x:x" : "x"];
    expect([operation.name, operation.access.names?.(input as never)]).toEqual([operation.name, names]);
  }
});

test("grants cover the names in batches, multi-locks and ack tokens, and the cache's fast path", async () => {
  const admin = node.first.text;
  const token = await node.token("operator", { allow: ["locks:a*", "queues:a", "cache:a*"] });
  for (const [name, status] of [
    ["a", 200],
    ["b", 403],
  ] as const) {
    await node.ask(admin, `POST /queue/${name}`, {});
    await node.ask(admin, `POST /cache/${name}`, { data: 1 });
    const receipt = String((await node.ask(admin, `GET /queue/${name}`)).body["ack_token"]);
    const requests: [string, unknown?][] = [
      ["POST /locks", { locks: [{ name: "a1" }, { name }] }],
      ["POST /cache", { operations: ["a1", name].map((key) => ({ op: "get", key })) }],
      [`GET /v1/cache/${name}`],
      [`GET /cache/${name}?raw=1`],
      [`POST /cache/${name}`, { data: 2 }],
      ["POST /queue/extend", { ack_tokens: [receipt] }],
      [`POST /queue/ack/${receipt}`],
    ];
    for (const [line, body] of requests) expect([line, await node.status(token, line, body)]).toEqual([line, status]);
  }
  expect((await node.ask(admin, "GET /cache/b")).body["data"]).toBe(1);
  for (const line of ["GET /queue/ab/stats", "GET /pbft/log", "GET /cluster/backup", "DELETE /session/session-1"]) {
    expect([line, (await node.ask(token, line)).body.error.details?.["reason"]]).toEqual([line, "grant"]);
  }
});

test.each(["lock", "queue"])("pages of %ss list each granted name once and no other", async (kind) => {
  for (const name of ["10", "100", "19", "a", "b", "b1", "c1", "c2", "c3", "d", "e1", "f"]) {
    await node.ask(node.first.text, `POST /${kind}/${name}`, {});
  }
  const granted = ["10", "100", "19", "b", "c1", "c2", "c3", "e1"];
  const token = await node.token("reader", {
    allow: ["e", "c*", "c2", "b", "e1", "1*"].map((name) => `${kind}s:${name}`),
  });
  for (const prefix of ["", "b", "b1", "c2", "d"]) {
    for (const limit of [1, 2, 3, 100]) {
      const seen: string[] = [];
      for (let after: string | undefined = ""; after !== undefined;) {
        const { body } = await node.ask(token, `GET /${kind}s?prefix=${prefix}&limit=${limit}&after=${after}`);
        const page = body as { lock_table?: object; queues?: { queue: string }[]; next?: string };
        const names = page.queues?.map(({ queue }) => queue) ?? Object.keys(page.lock_table!).sort();
        expect(names.length).toBeLessThanOrEqual(limit);
        expect([undefined, names.at(-1)]).toContain(page.next);
        seen.push(...names);
        after = page.next;
      }
      expect(seen).toEqual(granted.filter((name) => name.startsWith(prefix)));
    }
  }
});

test("the wait graph and a deadlock's cycle leave out locks beyond the grants", async () => {
  const admin = node.first.text;
  const token = await node.token("writer", { label: "s", allow: ["locks:a*"] });
  await node.ask(token, "POST /lock/a1?owner=w");
  for (const target of ["a2?owner=x", "hidden?owner=y"]) await node.ask(admin, `POST /lock/${target}`);
  for (const target of ["hidden?owner=x", "a1?owner=y"]) void node.ask(admin, `POST /lock/${target}`);
  await eventually(() => node.group.state.locks.counts.waiters === 2, { what: "both waiters" });
  expect((await node.ask(token, "GET /locks")).body["wait_for_graph"]).toEqual({ y: ["s/w"] });
  const { error } = (await node.ask(token, "POST /lock/a2?owner=w")).body;
  expect(error).toMatchObject({ code: "deadlock", details: { cycle_length: 3 } });
  expect(JSON.stringify(error)).not.toContain("hidden");
});

test.each([
  ["/lock/x", ""],
  ["/semaphore/x", "&limit=1"],
])("only its service or an operator frees a hold on %s", async (path, limit) => {
  const [old, next] = [await node.token("writer", { label: "s" }), await node.token("writer", { label: "s" })];
  const other = await node.token("writer");
  const acquire = `POST ${path}?timeout=0${limit}`;
  const { owner, fencing_token } = (await node.ask(old, `${acquire}&owner=w`)).body;
  expect(owner).toBe("s/w");
  for (const query of ["", "owner=w", "owner=s/w", "session=owner:s/w", `fencing_token=${Number(fencing_token)}`]) {
    expect([query, await node.status(other, `DELETE ${path}?${query}`)]).toEqual([query, 403]);
  }
  for (const name of ["w", "s/w"]) expect(await node.status(other, `${acquire}&owner=${name}`)).toBe(423);
  await node.revoke(old);
  expect((await node.ask(next, `${acquire}&owner=w`)).body).toMatchObject({ fencing_token });
  expect(await node.status(next, `DELETE ${path}?session=owner:s/w`)).toBe(200);
  expect(await node.status(next, `DELETE ${path}?session=owner:${"w".repeat(520)}`)).toBe(400);

  const { session } = (await node.ask(next, "POST /session")).body;
  await node.ask(next, `${acquire}&session=${String(session)}`);
  expect(await node.status(other, `${acquire}&session=session-1`)).toBe(404);
  expect(await node.status(other, "PUT /session/session-1")).toBe(404);
  expect(await node.status(other, "DELETE /session/session-1")).toBe(403);
  expect(await node.status(other, `DELETE ${path}?session=session-1`)).toBe(403);
  expect(await node.status(await node.token("operator"), `DELETE ${path}?session=session-1`)).toBe(200);
});

test("a key or request id returns its result only to the same token or its replacement", async () => {
  const terms = [{ label: "s" }, { label: "s" }, { label: "t" }, { label: "s", allow: ["locks:a", "queues:q"] }];
  const [sessions, messages]: [unknown[], unknown[]] = [[], []];
  for (const each of terms) {
    const token = await node.token("writer", each);
    sessions.push((await node.ask(token, "POST /session", {}, { "idempotency-key": "k" })).body["session"]);
    messages.push((await node.ask(token, "POST /queue/q?request_id=1:1:1", {})).body["id"]);
  }
  for (const results of [sessions, messages])
    expect(results.map((each) => results.indexOf(each))).toEqual([0, 0, 2, 3]);
});

test("the JSON metrics name only granted cache keys, and none while a revocation may be unknown", async () => {
  for (const key of ["mine", "theirs"]) await node.ask(node.first.text, `POST /cache/${key}`, { data: 1 });
  const token = await node.token("reader", { allow: ["cache:mine"] });
  const shown = async () =>
    JSON.stringify((await node.ask(token, "GET /metrics?format=json")).body["cache_stats"]).match(/mine|theirs/g);
  expect(await shown()).toEqual(["mine"]);
  node.nowMs = 10_000;
  expect(await shown()).toBeNull();
});

test("a refused backup names the role that can do nothing else", async () => {
  const { body } = await node.ask(await node.token("writer"), "GET /cluster/backup");
  expect(body.error.message).toEndWith("needs a token with the role backup or operator.");
});
