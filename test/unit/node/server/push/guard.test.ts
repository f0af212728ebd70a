/** The resolver and the dialler are fakes, so no test opens a connection. */
import { expect, test } from "bun:test";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import { nodeLimits } from "../../../../../src/node/limits.ts";
import { AddressGuard } from "../../../../../src/node/server/features/push/address-guard.ts";
import { AllowedTargets } from "../../../../../src/node/server/features/push/allowed-targets.ts";
import { NetworkEndpoints } from "../../../../../src/node/server/features/push/network-endpoints.ts";
import { roomFor } from "../../../../../src/node/server/features/push/quota.ts";
import { nodeConfiguration } from "../../../../../src/node/settings/node-configuration.ts";

function endpointsOf(entries: string | undefined, names: Record<string, string[]>) {
  const allowed = entries === undefined ? undefined : new AllowedTargets();
  for (const entry of entries?.split(",") ?? []) expect(allowed!.add(entry)).toBe(true);
  const dialled: string[] = [];
  const guard = new AddressGuard({
    allowed,
    resolve: async (host) => ({ peer: ["10.0.0.2"], ...names })[host] ?? Promise.reject(new Error("not found")),
    clusterAddresses: () => [
      { host: "0.0.0.0", port: 8001 },
      { host: "peer", port: 9001 },
    ],
    localAddresses: () => ["10.0.0.1"],
  });
  const endpoints = new NetworkEndpoints(guard, async (_, address) => {
    dialled.push(address);
    throw Object.assign(new Error("refused"), { code: "ECONNREFUSED" });
  });
  const post = (url: string) =>
    endpoints.post({
      queue: "q",
      url: new URL(url),
      headers: {},
      body: new Uint8Array(1),
      startByMs: performance.now() + 5_000,
      timeoutMs: 1_000,
    });
  return { endpoints, dialled, post };
}

const refusalOf = (entries: string | undefined, url: string, ...addresses: string[]) =>
  endpointsOf(entries, { [new URL(url).hostname.replace(/\.$/, "")]: addresses }).endpoints.refusalOf(new URL(url));

test.each([
  ["https://shop.example", "https://SHOP.example.:443/a", true],
  ["https://shop.example", "http://shop.example/", false],
  ["https://shop.example", "https://shop.example:444/", false],
  ["https://shop.example", "https://shop.example@evil.example/", false],
  ["https://*.example.com", "https://a.b.example.com/", true],
  ["https://*.example.com", "https://example.com/", false],
  ["https://*.example.com", "https://badexample.com/", false],
  ["http://bücher.example:*", "http://bücher.example:81/", true],
  [undefined, "https://shop.example/", false],
])("with %s, the origin of %s is allowed: %p", async (entries, url, isAllowed) => {
  expect(await refusalOf(entries, url, "93.184.215.14")).toEqual(
    isAllowed ? undefined : expect.stringContaining("--push-to"),
  );
});

test.each([
  ...[
    "0.0.0.0",
    "10.1.2.3",
    "100.64.0.1",
    "127.0.0.2",
    "172.31.0.1",
    "192.168.0.1",
    "198.18.0.1",
    "224.0.0.1",
    "255.255.255.255",
  ],
  ...[
    "::",
    "::1",
    "fd12::1",
    "ff02::1",
    "2002:a00:1::1",
    "::10.0.0.1",
    "::ffff:10.0.0.1",
    "::ffff:a00:1",
    "64:ff9b::a00:1",
  ],
])("%s needs its own entry", async (address) => {
  expect(await refusalOf("http://a.example", "http://a.example", address)).toContain("not a global address");
  expect(await refusalOf("http://a.example,0.0.0.0/0,::/0", "http://a.example", address)).toBeUndefined();
});

test.each(["2606:4700::1", "::ffff:93.184.215.14", "64:ff9b::5db8:d70e"])("%s is global", async (address) => {
  expect(await refusalOf("http://a.example", "http://a.example", address)).toBeUndefined();
});

test.each([
  "169.254.169.254",
  "::ffff:169.254.169.254",
  "64:ff9b::a9fe:a9fe",
  "fe80::1%eth0",
  "fd00:ec2::254",
  "fd20:ce::254",
  "192.0.0.192",
])("no entry allows %s", async (address) => {
  expect(await refusalOf("http://a.example,0.0.0.0/0,::/0", "http://a.example", address)).toContain("never allowed");
});

test.each([
  ["127.0.0.9", 8001, true],
  ["0.0.0.0", 8001, true],
  ["10.0.0.1", 8001, true],
  ["::ffff:10.0.0.2", 9001, true],
  ["10.0.0.2", 3000, false],
  ["10.0.0.3", 8001, false],
])("%s at port %d is the cluster's own: %p", async (address, port, isOwn) => {
  const refusal = await refusalOf("http://a.example:*,0.0.0.0/0", `http://a.example:${port}`, address);
  expect(refusal).toEqual(isOwn ? expect.stringContaining("node of this cluster") : undefined);
});

test("each connection is checked again, and dials only the allowed addresses", async () => {
  const names: Record<string, string[]> = {};
  const { endpoints, dialled, post } = endpointsOf("http://a.example", names);
  expect(await endpoints.refusalOf(new URL("http://a.example"))).toBeUndefined();
  names["a.example"] = ["10.0.0.9", "2606:4700::1", "2606:4700::2", "93.184.215.14"];
  expect(await post("http://a.example")).toEqual({
    status: "unsent",
    why: "The endpoint cannot be reached (ECONNREFUSED).",
  });
  names["a.example"] = ["169.254.169.254"];
  expect(await post("http://a.example")).toEqual({ status: "unsent", why: expect.stringContaining("never allowed") });
  expect(await post("http://0x7f.1/")).toEqual({ status: "unsent", why: expect.stringContaining("http://127.0.0.1") });
  expect(dialled).toEqual(["2606:4700::1", "93.184.215.14", "2606:4700::2"]);
});

test("only a cluster on loopback without tokens may push without the setting", () => {
  const allows = (flags: object) =>
    nodeConfiguration(flags as never, {}).configuration.pushTo?.allowsOrigin(new URL("http://localhost:3000"));
  expect([allows({}), allows({ listen: "0.0.0.0:8001", insecure: true }), allows({ tokens: "accept" })]).toEqual([
    true,
    undefined,
    undefined,
  ]);
  expect(allows({ pushTo: "https://shop.example" })).toBe(false);
  for (const pushTo of ["shop.example", "https://shop.example/hook", "https://*", "10.0.0.0/33", "10.0.0.0/8"]) {
    expect(() => allows({ pushTo })).toThrow("--push-to");
  }
});

test("slow endpoints leave room for another queue", () => {
  const node = { requests: 0, bytes: 0 };
  for (let queues = 0; queues < 8; queues++) {
    const queue = { requests: 0, bytes: 0 };
    while (queue.requests < limits.maxPushConcurrency && roomFor(queue, node) > 0) {
      queue.requests++;
      node.requests++;
    }
  }
  expect(roomFor({ requests: 0, bytes: 0 }, node)).toBeGreaterThan(10);
  expect(
    roomFor({ requests: 1, bytes: nodeLimits.maxPushBytes / 2 }, { requests: 1, bytes: nodeLimits.maxPushBytes / 2 }),
  ).toBe(0);
});
