/** A token leaves the machine only over TLS, unless a URL says http://. No test here opens a socket. */
import { afterEach, beforeEach, describe, expect, mock, spyOn, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createGateway } from "../../../../deploy/edge/gateway.ts";
import { clusterTarget } from "../../../../src/cli/support/cluster/target.ts";
import { backendAccessOf } from "../../../../src/library/client/backend-access.ts";
import { connect, type ConnectOptions } from "../../../../src/library/client/node.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";

const CA = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
const { env } = process;
beforeEach(() => void (process.env = {}));
afterEach(() => {
  process.env = env;
  mock.restore();
});

const settingsOf = (urls: string | undefined, options?: ConnectOptions) =>
  backendAccessOf(connect(urls, options))!.settings()!;

describe.each([
  ["db.test:1", "https://db.test:1"],
  ["192.0.2.1:1", "https://192.0.2.1:1"],
  ["http://db.test:1", "http://db.test:1"],
  ["localhost:1", "http://localhost:1"],
  ["127.0.0.2:1", "http://127.0.0.2:1"],
  ["[::1]:1", "http://[::1]:1"],
])("with a token, %s means %s", (address, url) => {
  test("to the client", () => {
    expect(settingsOf(address, { token: "secret" }).urls).toEqual([url]);
  });

  test("to the client, from the variables", () => {
    process.env = { MUFAKAT_URL: address, MUFAKAT_TOKEN: "secret" };
    expect(settingsOf(undefined).urls).toEqual([url]);
  });

  test("to the command", () => {
    const flags = { url: `127.0.0.1:2, ${address}`, ca: undefined, tokenFile: undefined };
    expect(clusterTarget(flags, { MUFAKAT_TOKEN: "secret" }).urls).toEqual(["http://127.0.0.1:2", url]);
  });

  test("to the gateway", async () => {
    const sent = spyOn(globalThis, "fetch").mockResolvedValue(Response.json({}));
    const gateway = createGateway({ nodes: [address], token: "own", clusterToken: "secret", hosts: ["edge.test"] });
    await gateway.request("http://edge.test/cache/k", { headers: { authorization: "Bearer own" } });
    expect(sent.mock.lastCall?.[0]).toBe(`${url}/cache/k`);
  });
});

test("without a token, an address without a scheme means http, or https with a CA", () => {
  expect(settingsOf("db.test:1").urls).toEqual(["http://db.test:1"]);
  expect(settingsOf("localhost:1", { ca: CA }).urls).toEqual(["https://localhost:1"]);
});

test.each<[given: string, token: string | undefined, reached: string]>([
  ["localhost:1", "secret", "localhost"],
  ["http://localhost:1", "secret", "localhost"],
  ["localhost:1", undefined, "c"],
  ["https://localhost:1", "secret", "c"],
  ["http://a:1", "secret", "c"],
])("from %s with the token %p, a call for the leader goes to %s", async (given, token, reached) => {
  const nodes = { a: "ok", b: "ok", c: "ok", localhost: "ok" } as const;
  const { cluster, end, sent } = scripted(nodes, { token, followLeaders: true }, given);
  for (const _ of [1, 2, 3]) await end(cluster.call("locks.inspect", { lock_name: "l" }));
  expect(sent.at(-1)?.node).toBe(reached);
});

describe("MUFAKAT_CA and MUFAKAT_TOKEN_FILE", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(env["TMPDIR"] ?? tmpdir(), "mufakat-variables-"));
    process.env = { MUFAKAT_CA: join(folder, "ca.pem"), MUFAKAT_TOKEN_FILE: join(folder, "token") };
    writeFileSync(join(folder, "ca.pem"), CA);
    writeFileSync(join(folder, "token"), "secret\r\n");
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));

  test.each(["db.test:1", "https://localhost:1"])("apply to %s", (address) => {
    expect(settingsOf(address)).toMatchObject({ urls: [expect.stringMatching(/^https:/)], ca: CA, token: "secret" });
  });

  test("give way to the options and to MUFAKAT_TOKEN", () => {
    process.env["MUFAKAT_TOKEN"] = "other";
    rmSync(folder, { recursive: true });
    expect(settingsOf("db.test:1", { ca: CA }).token).toBe("other");
  });

  test("are not even read for a local cluster without TLS", async () => {
    rmSync(folder, { recursive: true });
    await memoryCluster().close();
    for (const address of [undefined, "localhost:1"]) {
      expect(settingsOf(address)).toMatchObject({ urls: [expect.stringMatching(/^http:/)], token: undefined });
    }
  });

  test("are named if their file is missing", () => {
    rmSync(join(folder, "token"));
    expect(() => connect("db.test:1")).toThrow("MUFAKAT_TOKEN_FILE");
  });
});
