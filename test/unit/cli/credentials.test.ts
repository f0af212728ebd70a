import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { clusterTarget } from "../../../src/cli/support/cluster/target.ts";
import { fetchFailure } from "../../../src/library/client/fetch-once.ts";
import { connect } from "../../../src/library/client/index.ts";
import { readOutsideCertificate } from "../../../src/node/server/plumbing/tls/outside-certificate.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { has } from "../../support/needs.ts";

const directory = temporaryDirectory();
const at = (name: string) => join(directory.path, name);
const [one, two] = [at("node1.tls.pem"), at("node2.tls.pem")];
beforeAll(() => cli(["init", directory.path, "--nodes", "node1=127.0.0.1:9001,node2=127.0.0.1:9002"]));
afterAll(() => directory[Symbol.dispose]());

function fileOf(content: string | Uint8Array, mode = 0o600): string {
  const path = at(crypto.randomUUID());
  writeFileSync(path, content);
  chmodSync(path, mode);
  return path;
}

describe("a command", () => {
  test.each(["abc", "abc\n", "abc\r\n", "\ufeffabc\r\n"])("reads the token file %j", (content) => {
    expect(clusterTarget({}, { MUFAKAT_TOKEN_FILE: fileOf(content) }).token).toBe("abc");
  });

  test.each([
    ["must hold one token", fileOf("")],
    ["must hold one token", fileOf("hidden\nhidden")],
    ...(has("posix") ? [["chmod 600", fileOf("hidden", 0o644)] as const] : []),
    ["no such file", at("none")],
    ["not a token", "mfk_0123456789ab_hidden"],
  ])("refuses a token file without quoting it: %s", (message, tokenFile) => {
    expect(() => clusterTarget({ tokenFile }, {})).toThrow(message);
    expect(() => clusterTarget({ tokenFile }, {})).not.toThrow("hidden");
  });

  test("prefers --token-file to MUFAKAT_TOKEN, and that to MUFAKAT_TOKEN_FILE", () => {
    const environment = { MUFAKAT_TOKEN: "b", MUFAKAT_TOKEN_FILE: fileOf("c") };
    expect(clusterTarget({ tokenFile: fileOf("a") }, environment).token).toBe("a");
    expect(clusterTarget({}, environment).token).toBe("b");
  });

  test("takes scheme and CA from the local node's settings", () => {
    const environment = { MUFAKAT_LISTEN: "[::]:8001", MUFAKAT_TLS: one };
    expect(clusterTarget({}, environment).urls).toEqual(["https://127.0.0.1:8001"]);
    expect(clusterTarget({}, { ...environment, MUFAKAT_INSECURE: "1" }).urls).toEqual(["http://127.0.0.1:8001"]);
  });
});

describe("mufakat serve --check", () => {
  const check = (...flags: string[]) => cli(["serve", "--check", "--data", at("data"), ...flags]);
  const outside = (cert: string, key: string) => [
    "--client-tls",
    "require",
    "--client-cert",
    cert,
    "--client-key",
    key,
  ];

  test.each([
    ["does not match", () => outside(one, two)],
    ["has no private key", () => outside(one, at("ca.pem"))],
    ["has no certificate", () => outside(at("ca.key"), one)],
    ...(has("posix") ? [["chmod 600", () => outside(one, fileOf(readFileSync(one), 0o644))] as const] : []),
    ["give both", () => ["--client-cert", one]],
    ["TLS for clients is off", () => outside(one, one).slice(2)],
    ["needs a certificate", () => ["--client-tls", "require"]],
    ["--tls-port 8443", () => ["--client-tls", "accept", "--tls", one]],
  ])("refuses with: %s", async (message, flags) => {
    expect(await check(...flags())).toMatchObject({ code: 78, stderr: expect.stringContaining(message) });
  });

  test("passes beyond loopback after the commands that its refusal shows", async () => {
    const { stderr } = await check("--listen", "0.0.0.0:8001");
    const [init = [], flags = []] = [...stderr.matchAll(/"(.*?)"/g)].map(([, line]) =>
      line!.replace("keys", at("keys")).split(" "),
    );
    expect(await cli(init.slice(1))).toMatchObject({ code: 0 });
    expect(await check("--listen", "0.0.0.0:8001", ...flags)).toMatchObject({ code: 0, stderr: "" });
  });
});

test("an expired outside certificate refers to its issuer", () => {
  expect(() => readOutsideCertificate({ cert: one, key: one }, 2 * Date.now())).toThrow(
    /expired at.*clock.*its issuer/,
  );
});

describe("the client", () => {
  test("uses https for discovered nodes, even if a plain node listed them", async () => {
    const origins = new Set<string>();
    const view = { cluster_id: "c", node_id: "a", members: [{ node_id: "c", address: "c:1" }], groups: [] };
    const fetch = async (url: string) => {
      origins.add(new URL(url).origin);
      if (url.startsWith("http://a:1/cluster") || url.includes("//c:1")) return Response.json(view);
      throw new Error("connection refused");
    };
    await using client = connect("http://a:1,https://b:1", { token: "t", transport: "http", fetch });
    await client.call("locks.list", {});
    expect([...origins].filter((origin) => origin.endsWith("c:1"))).toEqual(["https://c:1"]);
  });

  test("does not take a name in a quoted URL for a failed handshake", () => {
    const error = new Error('reset fetching "https://a:1/lock/CERT_HAS_EXPIRED"');
    expect(fetchFailure("https://a:1", error).outcome).toBe("unknown");
  });

  test("refuses a path as `ca`, and `ca` with a plain address", () => {
    expect(() => connect("https://a:1", { ca: "ca.pem" })).toThrow("not its path");
    expect(() => connect("http://a:1", { ca: readFileSync(at("ca.pem"), "utf8") })).toThrow("https://");
  });
});
