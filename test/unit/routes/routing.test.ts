import { describe, expect, test } from "bun:test";
import { nodeLimits } from "../../../src/node/limits.ts";
import { appOver } from "../../support/http/app.ts";
import { ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";

async function ask(method: string, path: string, headers: Record<string, string> = {}) {
  const group = new ScriptedControlGroup();
  const response = await appOver(group).app.request(path, { method, headers });
  return { response, group };
}

describe("an unsupported method returns 405 with the allowed methods", () => {
  test.each([
    ["PUT", "/lock/x", "DELETE, GET, HEAD, POST"],
    ["OPTIONS", "/lock/x", "DELETE, GET, HEAD, POST"],
    ["POST", "/", "GET, HEAD"],
    ["DELETE", "/locks", "GET, HEAD, POST"],
    ["PUT", "/semaphore/x", "DELETE, GET, HEAD, POST"],
    ["GET", "/session", "POST"],
    ["HEAD", "/session/ses_1", "DELETE, PUT"],
    ["GET", "/session/ses_1", "DELETE, PUT"],
    ["HEAD", "/fence/x", "POST"],
    ["GET", "/fence/x", "POST"],
    ["DELETE", "/cluster", "GET, HEAD"],
    ["POST", "/metrics", "GET, HEAD"],
    ["DELETE", "/healthz", "GET, HEAD"],
    ["POST", "/readyz", "GET, HEAD"],
  ])("%s %s", async (method, path, allow) => {
    for (const prefix of ["", "/v1"]) {
      const { response, group } = await ask(method, path === "/" && prefix !== "" ? prefix : prefix + path);
      expect(response.status).toBe(405);
      expect(response.headers.get("allow")).toBe(allow);
      if (method !== "HEAD")
        expect(((await response.json()) as { error: { code: string } }).error.code).toBe("method_not_allowed");
      expect(group.submitted).toEqual([]);
    }
  });
});

describe("an unknown path returns 404 in the standard error format", () => {
  test.each([
    ["GET", "/nothing"],
    ["POST", "/lock"],
    ["POST", "/lock/a/b"],
    ["GET", "/locks/"],
    ["POST", "/semaphore"],
    ["POST", "/semaphore/a/b"],
    ["GET", "/semaphores/a"],
    ["GET", "/v2/locks"],
    ["GET", "/v1/v1/locks"],
    ["GET", "/%6Cocks"],
    // The legacy Raft routes must stay absent: an unauthenticated vote request could depose the leader.
    ["POST", "/raft/vote"],
    ["POST", "/raft/append"],
    ["POST", "/raft/request_vote"],
    ["POST", "/raft/append_entries"],
  ])("%s %s", async (method, path) => {
    const { response, group } = await ask(method, path);
    expect(response.status).toBe(404);
    const body = (await response.json()) as { detail: string; error: { code: string; message: string } };
    expect(body.error.code).toBe("not_found");
    expect(body.detail).toBe(body.error.message);
    expect(group.submitted).toEqual([]);
  });
});

test("HEAD of a lock answers as GET does, without a body, and changes nothing", async () => {
  const { response, group } = await ask("HEAD", "/lock/orders");
  expect(response.status).toBe(200);
  expect(await response.text()).toBe("");
  expect(group.submitted).toEqual([]);
  expect((await ask("HEAD", "/lock/%FF")).response.status).toBe(400);
});

test.each(["/", "/healthz", "/lock/orders", "/locks", "/openapi.json", "/lock/%FF", "/nothing", "/session"])(
  "HEAD %s has the Content-Length of the GET",
  async (path) => {
    const got = await (await ask("GET", path)).response.arrayBuffer();
    const { response } = await ask("HEAD", path);
    expect(response.headers.get("content-length")).toBe(String(got.byteLength));
    expect(await response.text()).toBe("");
  },
);

test.each(["/", "/healthz", "/health", "/readyz"])("OPTIONS %s is a health check, as GET is", async (path) => {
  const { response } = await ask("OPTIONS", path);
  expect(response.status).toBe(200);
  const check = path === "/" ? "/health" : path;
  expect(await response.json()).toEqual(await (await ask("GET", check)).response.json());
});

test("every route is served under / and /v1", async () => {
  const { app } = appOver(new ScriptedControlGroup());
  const routes = app.routes.map(({ method, path }) => `${method} ${path}`);
  const plain = routes.filter((route) => !route.includes(" /v1"));
  const twins = routes.filter((route) => route.includes(" /v1")).map((route) => route.replace(/ \/v1(?=\/|$)/, " "));
  expect(twins.map((route) => (route.endsWith(" ") ? `${route}/` : route)).sort()).toEqual(plain.toSorted());
  expect(plain.length).toBeGreaterThan(20);
});

test.each(["/", "/v1", "/v1/", "/v1/?", "/?"])("GET %s returns the node's status", async (path) => {
  const { response } = await ask("GET", path);
  expect(response.status).toBe(200);
  expect(await response.json()).toMatchObject({ status: "online" });
});

describe("every route rejects cross-site requests (rule Q4)", () => {
  const { app } = appOver(new ScriptedControlGroup());
  const routes = new Set(
    app.routes.map(({ method, path }) => `${method === "ALL" ? "PATCH" : method} ${path.replace(/:\w+/, "x")}`),
  );
  routes.add("GET /nothing");
  const foreign: [string, Record<string, string>][] = [
    ["a foreign Host", { host: "evil.example" }],
    ["a foreign Host with our port", { host: "evil.example:8001" }],
    ["a Host that starts with localhost", { host: "localhost.evil.example" }],
    ["a Host that ends with localhost", { host: "evil-localhost" }],
    ["a Host that looks like an address", { host: "127.0.0.1.evil.example" }],
    ["a Host that starts with the pod's name", { host: "mufakat-0.mufakat-nodes.evil.example" }],
    ["another pod's name", { host: "mufakat-1.mufakat-nodes.default.svc.cluster.local" }],
    ["a name within the cluster's domain", { host: "localhost.default.svc.cluster.local" }],
    ["two final dots", { host: "node1.example.." }],
    ["a foreign Origin", { host: "localhost:8001", origin: "http://evil.example" }],
    ["another port's Origin", { host: "localhost:8001", origin: "http://localhost:3000" }],
    ["an opaque Origin", { host: "localhost:8001", origin: "null" }],
    ["another site", { host: "localhost:8001", "sec-fetch-site": "cross-site" }],
    ["a sibling site", { host: "localhost:8001", "sec-fetch-site": "same-site" }],
    ["an unknown Sec-Fetch-Site value", { host: "localhost:8001", "sec-fetch-site": "other" }],
  ];
  test.each(foreign)("%s", async (_case, headers) => {
    for (const route of routes) {
      const [method = "", path = ""] = route.split(" ");
      const { response, group } = await ask(method, path, headers);
      expect([route, response.status]).toEqual([route, 403]);
      expect(((await response.json()) as { error: { code: string } }).error.code).toBe("forbidden");
      expect(group.submitted).toEqual([]);
      expect(group.barriers).toBe(0);
    }
  });

  test("a missing Host, except for health checks", async () => {
    const checks = ["/healthz", "/health", "/readyz"].flatMap((path) => [`GET ${path}`, `OPTIONS ${path}`]);
    const open = [...checks, "OPTIONS /"].flatMap((route) => [route, route.replace(/ (\/$)?/, " /v1")]);
    for (const route of routes) {
      const [method = "", path = ""] = route.split(" ");
      // This is how Bun presents an HTTP/1.0 request without Host.
      const request = new Request("http://localhost/", { method });
      Object.defineProperty(request, "url", { value: path });
      const { status } = await app.fetch(request);
      expect([route, status]).toEqual([route, open.includes(route) ? 200 : 403]);
      const { response } = await ask(method, path, { host: "" });
      expect([route, response.status]).toEqual([route, open.includes(route) ? 200 : 403]);
    }
  });

  test.each<[string, Record<string, string>]>([
    ["localhost", { host: "localhost:8001" }],
    ["localhost in capitals", { host: "LOCALHOST:8001" }],
    ["a name with a colon and no port", { host: "node1.example:" }],
    ["an IPv4 address", { host: "10.1.2.3:8001" }],
    ["an IPv6 address", { host: "[::1]:8001" }],
    ["the advertised name", { host: "node1.example:8001" }],
    ["a name with a final dot", { host: "node1.example.:8001" }],
    ["localhost with a final dot", { host: "localhost." }],
    ["an address with a final dot", { host: "127.0.0.1.:8001" }],
    ["the page of a name with a final dot", { host: "node1.example.:8001", origin: "http://node1.example.:8001" }],
    ["a pod's full name", { host: "mufakat-0.mufakat-nodes.default.svc.cluster.local:8001" }],
    ["the same with a final dot", { host: "mufakat-0.mufakat-nodes.default.svc.cluster.local." }],
    ["a pod's name without the domain", { host: "mufakat-0.mufakat-nodes.default.svc" }],
    [
      "the node's own page",
      { host: "localhost:8001", origin: "http://localhost:8001", "sec-fetch-site": "same-origin" },
    ],
    [
      "the same behind TLS",
      { host: "node1.example", origin: "https://node1.example", "sec-fetch-site": "same-origin" },
    ],
    ["an address typed into the browser", { host: "localhost:8001", "sec-fetch-site": "none" }],
  ])("%s is allowed", async (_case, headers) => {
    expect((await ask("POST", "/lock/x", headers)).response.status).toBe(200);
  });

  // Rule Q4.
  test("a valid Host does not exempt the next request from the check", async () => {
    const status = async (host: string) => (await app.request("/locks", { headers: { host } })).status;
    expect([await status("localhost"), await status("evil.example"), await status("localhost")]).toEqual([
      200, 403, 200,
    ]);
  });
});

describe("a node with too many requests in flight", () => {
  test("rejects new work but still serves reserved requests (rule R9)", async () => {
    const group = new ScriptedControlGroup();
    const { app, http } = appOver(group);
    http.inFlight = nodeLimits.maxPendingRequests * 0.9;
    const status = async (method: string, path: string) => (await app.request(path, { method })).status;
    expect(await status("POST", "/lock/x")).toBe(429);
    expect(await status("POST", "/session")).toBe(429);
    expect(await status("POST", "/semaphore/x?limit=3")).toBe(429);
    expect(await status("DELETE", "/lock/x?owner=a")).toBe(200);
    expect(await status("DELETE", "/semaphore/x?owner=a")).toBe(200);
    expect(await status("PUT", "/session/ses_1")).toBe(200);
    expect(await status("DELETE", "/session/ses_1")).toBe(200);
    group.isRenewal = (command) => "principal" in command;
    expect(await status("POST", "/lock/x?owner=a")).toBe(200);
    http.inFlight = nodeLimits.maxPendingRequests;
    expect(await status("DELETE", "/lock/x?owner=a")).toBe(429);
    expect(await status("POST", "/lock/x?owner=a")).toBe(429);
    http.inFlight = 0;
    expect(await status("POST", "/lock/x")).toBe(200);
    expect(http.inFlight).toBe(0);
  });
});
