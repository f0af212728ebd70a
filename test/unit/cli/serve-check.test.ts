/** Tests that `serve --check` reads what `serve` reads, and what both say about certificate files. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { cli, type CliRun } from "../../support/cli/cli-context.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { has } from "../../support/needs.ts";

const directory = temporaryDirectory();
const at = (name: string): string => join(directory.path, name);
const check = (...flags: string[]): Promise<CliRun> => cli(["serve", "--check", "--data", at("data"), ...flags]);
const own = ["--tls", at("node1.tls.pem")];
beforeAll(() => cli(["init", directory.path, "--nodes", "node1=127.0.0.1:9001"]));
afterAll(() => directory[Symbol.dispose]());

function fileOf(...parts: (string | Uint8Array)[]): string {
  const path = at(crypto.randomUUID());
  writeFileSync(path, Buffer.concat(parts.map((part) => Buffer.from(part))), { mode: 0o600 });
  return path;
}

describe("serve --check", () => {
  test.each([
    ["does not hold the hash of a token", ["--tokens", "require", "--access", fileOf("")]],
    ["cannot be the origin of the cache", ["--cache-origin", `file:${fileOf("[]")}`]],
    ["must hold one token", ["--join", "127.0.0.1:1", "--token-file", fileOf("")]],
    ["is not in PEM format", ["--join", "https://127.0.0.1:1", "--ca", fileOf("")]],
    ["must begin with https://", ["--join", "http://127.0.0.1:1", "--client-tls", "require", ...own]],
  ])("refuses as a start does: %s", async (message, flags) => {
    expect(await check(...flags)).toMatchObject({ code: 78, stderr: expect.stringContaining(message) });
  });

  test("refuses a data directory below a file", async () => {
    expect(await cli(["serve", "--check", "--data", join(fileOf(""), "data")])).toMatchObject({
      code: 78,
      stderr: expect.stringContaining("is not a directory"),
    });
  });

  test("refuses to join a cluster that rejects its token", async () => {
    const error = { code: "unauthorized", message: "The token is unknown." };
    await using node = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: () => Response.json({ error }, { status: 401 }),
    });
    expect(await check("--join", node.url.origin)).toMatchObject({
      code: 78,
      stderr: expect.stringContaining("Joining needs an admin token"),
    });
  });

  test("warns as a start does of an audit log that cannot be signed", async () => {
    expect(await check("--tokens", "accept")).toMatchObject({ code: 0, stderr: expect.stringContaining("not signed") });
  });

  test("warns that a new cluster needs an access file", async () => {
    expect(await check(...own, "--tokens", "require", "--access", at("none.json"))).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(`There is no access file at ${at("none.json")}`),
    });
  });

  test("prints the modes of TLS and tokens", async () => {
    const flags = [...own, "--peer-tls", "dial", "--client-tls", "accept", "--tls-port", "8443", "--tokens", "require"];
    expect(await check(...flags)).toMatchObject({
      stdout: expect.stringContaining("\nsecurity  --peer-tls dial, --client-tls accept, --tokens require\n"),
      stderr: "",
    });
    expect(JSON.parse((await check(...flags, "--json")).stdout)).toMatchObject({
      peer_tls: "dial",
      client_tls: "accept",
      tokens: "require",
    });
  });

  test("warns if the node's own certificate lacks the advertised host", async () => {
    expect(await check(...own, "--client-tls", "require", "--advertise", "locks.test:8001")).toMatchObject({
      code: 0,
      stderr: expect.stringContaining("lacks the advertised host locks.test"),
    });
  });
});

test("a CA bundle of any usual size and with comments in any encoding works", async () => {
  const comment = Buffer.from("# Autorité de certification\n", "latin1");
  const roots = rootCertificates.join("\n");
  const bundle = fileOf(comment, roots, "\n", roots, "\n", readFileSync(at("ca.pem")));
  const tls = { key: readFileSync(at("node1.tls.pem")), cert: readFileSync(at("node1.tls.pem")) };
  await using node = Bun.serve({ hostname: "127.0.0.1", port: 0, tls, fetch: () => Response.json({ status: "ok" }) });
  expect(await cli(["healthcheck", "--url", node.url.origin, "--ca", bundle])).toMatchObject({ code: 0 });
  expect(await check(...own, "--client-tls", "require", "--ca", bundle)).toMatchObject({ code: 0, stderr: "" });
});

describe.if(has("openssl"))("a file from openssl", () => {
  const key = at("company.key");
  const SERVER = ["subjectAltName=IP:127.0.0.1", "extendedKeyUsage=serverAuth", "basicConstraints=CA:FALSE"];
  let root: string;
  let intermediate: string;

  /** Runs `openssl`, and returns the path of the file that it has written. */
  function openssl(...words: string[]): string {
    const path = fileOf("");
    const { exitCode, stderr } = Bun.spawnSync(["openssl", ...words, "-out", path]);
    if (exitCode !== 0) throw new Error(stderr.toString());
    return path;
  }

  /** All certificates share one key. @param issuer undefined for a self-signed certificate */
  function certify(name: string, issuer: string | undefined, extensions: string[], ...flags: string[]): string {
    const request = openssl("req", "-new", "-key", key, "-subj", `/CN=${name}`);
    const signer = issuer === undefined ? ["-signkey", key] : ["-CA", issuer, "-CAkey", key, "-set_serial", "1"];
    const file = fileOf(extensions.join("\n"));
    return openssl("x509", "-req", "-in", request, ...signer, "-extfile", file, "-days", "6", ...flags);
  }

  const joined = (...paths: string[]): string => fileOf(...paths.map((path) => readFileSync(path)));
  const chain = (extensions: string[], ...flags: string[]): string =>
    joined(certify("web", intermediate, extensions, ...flags), intermediate);
  const serving = (cert: string, ...flags: string[]): Promise<CliRun> =>
    check("--client-tls", "require", "--client-cert", cert, "--client-key", key, ...flags);

  beforeAll(() => {
    const made = openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256");
    writeFileSync(key, readFileSync(made), { mode: 0o600 });
    root = certify("Root", undefined, ["basicConstraints=CA:TRUE"]);
    intermediate = certify("Issuing", root, ["basicConstraints=CA:TRUE"]);
  });

  test("gets no warning if it is a fresh six-day certificate with its chain", async () => {
    expect(await serving(chain(SERVER), "--ca", root)).toMatchObject({ code: 0, stderr: "" });
    expect(await serving(chain(SERVER))).toMatchObject({ code: 0, stderr: "" });
    const selfSigned = certify("web", undefined, SERVER);
    expect(await serving(selfSigned, "--ca", selfSigned)).toMatchObject({ code: 0, stderr: "" });
  });

  test.each<[string, () => Promise<CliRun>]>([
    ["lacks the advertised host 127.0.0.1", () => serving(chain(SERVER.with(0, "subjectAltName=DNS:a")), "--ca", root)],
    [
      "advertises m-0.m-nodes,",
      () =>
        serving(chain(SERVER.with(0, "subjectAltName=DNS:m-0.m-nodes")), "--advertise", "m-0.m-nodes.shop.svc:8001"),
    ],
    ["serverAuth", () => serving(chain(SERVER.with(1, "extendedKeyUsage=clientAuth")), "--ca", root)],
    ["has no extended key usage", () => serving(chain(SERVER.with(1, "")), "--ca", root)],
    ["825 days", () => serving(chain(SERVER, "-days", "826"), "--ca", root)],
    ["SHA-1", () => serving(chain(SERVER, "-sha1"), "--ca", root)],
    ["CN=Issuing", () => serving(certify("web", intermediate, SERVER), "--ca", root)],
    ["CN=Issuing", () => serving(certify("web", intermediate, SERVER), "--ca", joined(root, intermediate))],
    ["CN=Issuing", () => serving(certify("web", intermediate, SERVER))],
    ["CN=Root", () => serving(chain(SERVER), "--ca", certify("Other", undefined, SERVER))],
    ["CN=Root", () => serving(joined(chain(SERVER), root), "--ca", certify("Other", undefined, SERVER))],
    [
      "intermediate CN=Old that expired",
      () => {
        const expired = certify("Old", root, ["basicConstraints=CA:TRUE"], "-days", "0");
        return serving(joined(certify("web", expired, SERVER), expired), "--ca", root);
      },
    ],
  ])("starts with one warning if clients will reject it: %s", async (cause, run) => {
    const { code, stderr } = await run();
    expect([code, stderr.trimEnd().split("\n")]).toEqual([0, [expect.stringContaining(cause)]]);
  });

  test.each<[string, () => string]>([
    ["openssl x509 -inform der", () => openssl("x509", "-in", root, "-outform", "der")],
    ["openssl pkey -inform der", () => openssl("pkey", "-in", key, "-outform", "der")],
    ["openssl pkcs12", () => openssl("pkcs12", "-export", "-in", root, "-inkey", key, "-passout", "pass:a")],
    ["openssl pkcs7 -inform der", () => openssl("crl2pkcs7", "-nocrl", "-certfile", root, "-outform", "der")],
    ["openssl pkcs7 -print_certs", () => openssl("crl2pkcs7", "-nocrl", "-certfile", root)],
    ["openssl pkey -in", () => openssl("pkey", "-in", key, "-aes128", "-passout", "pass:a")],
    [
      "keytool -importkeystore",
      () => {
        writeFileSync(`${key}.jks`, Uint8Array.fromHex("feedfeed00000002"));
        return `${key}.jks`;
      },
    ],
    ["signing request", () => openssl("req", "-new", "-key", key, "-subj", "/CN=a")],
    ["TRUSTED CERTIFICATE", () => openssl("x509", "-in", root, "-trustout")],
  ])("in another format is refused with: %s", async (remedy, file) => {
    const path = file();
    const refusal = { code: 78, stderr: expect.stringContaining(remedy) };
    expect(await serving(path)).toMatchObject(refusal);
    expect(await cli(["status", "--url", "127.0.0.1:1", "--ca", path])).toMatchObject(refusal);
  });
});
