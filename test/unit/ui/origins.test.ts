import { expect, test } from "bun:test";
import { createApp } from "../../../routes/app.ts";
import { dashboardPage } from "../../../src/node/server/features/pages/dashboard.ts";
import { ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";
import { runOver } from "../../support/http/run-over.ts";

const group = new ScriptedControlGroup();
const addresses = ["127.0.0.1:8002", "localhost:8003", "node4.example:443", "x; script-src *:1"];
const app = createApp({
  run: runOver({ group }),
  status: () => group.status(),
  allowedHosts: ["node1.example"],
  dashboard: { page: dashboardPage, addresses: () => addresses },
});
const LOCAL = "http://127.0.0.1:8001";
const LINK = { "sec-fetch-site": "cross-site", "sec-fetch-mode": "navigate", "sec-fetch-dest": "document" };

// Rule Q4. An admitted request gets 400, because it is not an upgrade.
test.each([
  [LOCAL, "http://127.0.0.1:8002", 400],
  [LOCAL, "http://localhost:8002", 400],
  ["http://localhost:8001", "http://127.0.0.1:8003", 400],
  ["https://node1.example", "https://node4.example", 400],
  ["https://node1.example", "http://node4.example:443", 403],
  ["http://node1.example", "http://localhost:8002", 403],
  ["http://rebound.example", "https://node4.example", 403],
  [LOCAL, "http://localhost:3000", 403],
  [LOCAL, "http://localhost.other.example:8002", 403],
  [LOCAL, "http://node4.example", 403],
  [LOCAL, "null", 403],
])("%s/connect answers the origin %s with %d", async (url, origin, status) => {
  expect((await app.request(`${url}/connect`, { headers: { origin, "sec-fetch-site": "cross-site" } })).status).toBe(
    status,
  );
});

test("a member's origin opens only the connection, and a link only the page", async () => {
  for (const { method, path } of app.routes) {
    const isRefused = async (headers: Record<string, string>) =>
      (await app.request(LOCAL + path, { method, headers })).status === 403;
    expect([path, await isRefused({ origin: "http://127.0.0.1:8002" }), await isRefused(LINK)]).toEqual([
      path,
      !path.endsWith("/connect"),
      !/\/ui\/?$/.test(path),
    ]);
  }
  expect((await app.request("/ui", { headers: { ...LINK, "sec-fetch-dest": "iframe" } })).status).toBe(403);
});

test("the page is under 150 kB, and its policy allows only its own code and the members", async () => {
  const response = await app.request("/ui?utm_source=chat", { headers: { "accept-encoding": "gzip, br" } });
  const gzipped = await response.bytes();
  expect(gzipped.length).toBeLessThan(150_000);
  const plain = await app.request("/ui", { headers: { "accept-encoding": "gzip;q=0" } });
  expect(await plain.text()).toBe(new TextDecoder().decode(Bun.gunzipSync(gzipped)));
  const policy = response.headers.get("content-security-policy");
  expect(policy).toStartWith("default-src 'none'; script-src 'sha256-");
  expect(policy).toContain(" ws://127.0.0.1:8002/connect ");
  expect(policy).not.toMatch(/\*|unsafe/);
});
