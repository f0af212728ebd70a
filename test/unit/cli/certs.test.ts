import { afterEach, beforeEach, describe, expect, mock, test } from "bun:test";
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { readSecurity } from "../../../src/node/settings/security.ts";
import { loadSettings } from "../../../src/node/settings/load-settings.ts";
import { nodeConfiguration } from "../../../src/node/settings/node-configuration.ts";
import { tlsText } from "../../../src/cli/commands/status/tls.ts";
import { NO_SECURITY } from "../../../src/node/server/plumbing/base/configuration.ts";
import { NodeFiles } from "../../../src/node/server/assembly/startup/node-files.ts";
import { DAY_MS } from "../../../src/node/server/plumbing/tls/expiry.ts";
import { readNodeCertificate } from "../../../src/node/server/plumbing/tls/node-certificate.ts";
import { keyPem } from "../../../src/node/server/plumbing/tls/pem-file.ts";
import { certifyNode, createAuthority } from "../../../src/node/server/plumbing/tls/signing.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { certify, days, fileOf } from "../../support/cluster/node-certificates.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { has } from "../../support/needs.ts";

let keys: ReturnType<typeof temporaryDirectory>;
const at = (name: string): string => join(keys.path, name);
const text = (name: string): string => readFileSync(at(name), "utf8");
const contents = () => Object.fromEntries(readdirSync(keys.path).map((name) => [name, text(name)]));
const read = (node = "node1", nowMs?: number) => readNodeCertificate(at(`${node}.tls.pem`), node, nowMs);
const init = (...flags: string[]) =>
  cli(["init", keys.path, "--nodes", "node1=one.example:9001,node2=[fd00::2]:9001", ...flags]);
const certs = (...words: string[]) => cli(["certs", ...words, "--dir", keys.path]);
const check = () =>
  cli(["serve", "--check", "--data", at("data"), "--peer-tls", "require", "--tls", at("node1.tls.pem")]);
const failure = (code: number, message: string) => ({ code, stderr: expect.stringContaining(message) });

const ca = await createAuthority("test", days(-9, 100));
const expiredCa = await createAuthority("test", days(-9, -1));
const own = await certify(ca, "node1");
const unusable: [cause: string, content: string | Uint8Array][] = [
  ["is not in PEM format", ""],
  ["is not UTF-8 text", Buffer.from(`\ufeff${fileOf(own, ca)}`, "utf16le")],
  ["cut short in PEM block 3", fileOf(own, ca).slice(0, -60)],
  ["needs a passphrase", own.key.export({ type: "pkcs8", format: "pem", cipher: "aes-128-cbc", passphrase: "secret" })],
  ["has no private key", ca.certificate.toString()],
  ["has no certificate", keyPem(own.key)],
  ["does not match", fileOf({ ...own, key: ca.key }, ca)],
  ["self-signed", fileOf(ca, ca)],
  ["certificate of node2, but this node is node1", fileOf(await certify(ca, "node2"), ca)],
  ["does not include the CA", fileOf(own, expiredCa)],
  ["expired at", fileOf(await certify(ca, "node1", days(-2, -1)), ca)],
  ["is not valid before", fileOf(await certify(ca, "node1", days(1, 2)), ca)],
  ["certs renew --ca", fileOf(await certify(expiredCa, "node1"), expiredCa)],
  ["lacks the name localhost", fileOf(await certifyNode(ca, "node1", ["one.example"], days(-1, 1)), ca)],
];

beforeEach(async () => {
  keys = temporaryDirectory();
  expect(await init("--names", "Locks.Example.")).toMatchObject({ code: 0 });
});
afterEach(() => keys[Symbol.dispose]());

describe("mufakat init", () => {
  test("writes private files, and certificates for each node's host, --names and loopback", () => {
    const modes = ["ca.pem", "ca.key", "node1.tls.pem", "admin.token"].map((name) => statSync(at(name)).mode & 0o777);
    expect(modes).toEqual([0o644, 0o600, 0o600, 0o600]);
    expect(read("node2").hosts).toEqual(["fd00::2", "locks.example", "localhost", "127.0.0.1", "::1"]);
  });

  test("allows for two clocks that are each wrong by a day", () => {
    for (const offset of [-2, 2]) expect(() => read("node1", Date.now() + offset * DAY_MS)).not.toThrow();
  });

  test.if(has("openssl"))("satisfies a strict verifier, with the old CA certificate too", async () => {
    copyFileSync(at("ca.pem"), at("old.pem"));
    await certs("renew", "--ca", "node2");
    for (const [trusted, purpose] of [
      ["old.pem", "sslserver"],
      ["ca.pem", "sslclient"],
    ] as const) {
      const flags = ["-x509_strict", "-purpose", purpose, "-verify_hostname", "locks.example", "-CAfile", at(trusted)];
      expect(Bun.spawnSync(["openssl", "verify", ...flags, at("node1.tls.pem"), at("node2.tls.pem")]).exitCode).toBe(0);
    }
  });

  test("completes the directory of an earlier release, and never creates a second CA", async () => {
    const names = Object.keys(contents()).toSorted();
    for (const name of names) if (!/genesis|secrets/.test(name)) rmSync(at(name));
    const earlier = contents();
    await init("--if-missing");
    expect([Object.keys(contents()).toSorted(), contents()]).toMatchObject([names, earlier]);
    for (const name of ["ca.key", "ca.pem", "admin.token", "node2.tls.pem"]) rmSync(at(name));
    const handedOut = contents();
    expect([(await init("--if-missing")).code, contents()]).toEqual([0, handedOut]);
  });
});

describe("mufakat certs", () => {
  test("issues a node once, and renews it with a new key and its names", async () => {
    await certs("issue", "node4", "--names", "four.example");
    const first = read("node4");
    expect(await certs("issue", "node4")).toMatchObject(failure(78, "certs renew node4"));
    await certs("renew", "node4", "--names", "new.example");
    expect(read("node4").hosts).toEqual([...first.hosts, "new.example"]);
    expect(read("node4").pem.key).not.toBe(first.pem.key);
  });

  test.each([
    [64, "NODE must", ["issue", "../x"]],
    [64, "without ports", ["issue", "x", "--names", "a.example:8001"]],
    [64, "--names must", ["issue", "x", "--names", "0.0.0.0"]],
    [64, "--days must", ["renew", "--days", "0"]],
    [78, "certs issue node9", ["renew", "--ca", "node1", "node9"]],
  ])("exits with %d and changes nothing: %s", async (code, message, words) => {
    const before = contents();
    expect(await certs(...words)).toMatchObject(failure(code, message));
    expect(contents()).toEqual(before);
  });

  test("refuses a mismatched or expired CA, and renews the latter", async () => {
    writeFileSync(at("ca.key"), keyPem(expiredCa.key));
    expect(await certs("renew")).toMatchObject(failure(78, "does not match ca.pem"));
    writeFileSync(at("ca.pem"), expiredCa.certificate.toString());
    expect(await certs("renew")).toMatchObject(failure(78, "certs renew --ca"));
    expect(await certs("renew", "--ca")).toMatchObject({ code: 0 });
    expect(read().issuer.subject).toBe(expiredCa.certificate.subject);
  });

  test("passes every CA in ca.pem on to the nodes", async () => {
    writeFileSync(at("ca.pem"), ca.certificate.toString() + text("ca.pem"));
    await certs("renew");
    expect(read().authorities.map(({ subject }) => subject)).toEqual([read().issuer.subject, ca.certificate.subject]);
  });

  test.each([
    [-300, 29, true],
    [-300, 31, false],
    [0, 6, false],
    [-4.4, 1.6, false],
    [-4.6, 1.4, true],
  ])("and a node warn from 30 days or a quarter of the lifetime ahead: days %d to %d", async (from, to, warns) => {
    writeFileSync(at("node1.tls.pem"), fileOf(await certify(ca, "node1", days(from, to)), ca));
    const outputs = [(await cli(["certs", "show", keys.path])).stdout, (await check()).stderr];
    expect(outputs.map((output) => output.includes("node1.tls.pem expires"))).toEqual([warns, warns]);
  });

  test("and init keep 825 days within Apple's limit, and warn of more", async () => {
    expect(await certs("renew", "--days", "825")).toMatchObject({ code: 0, stderr: "" });
    const { validFromDate: from, validToDate: to } = read().certificate;
    expect((to.getTime() - from.getTime()) / DAY_MS).toBeWithin(824, 825);
    const warned = { code: 0, stderr: expect.stringMatching(/Apple.*825 days/) };
    expect(await certs("renew", "--days", "826", "--json")).toMatchObject(warned);
    expect(await certs("issue", "node4", "--days", "826")).toMatchObject(warned);
    expect(await cli(["init", at("other"), "--nodes", "a=127.0.0.1:9001", "--days", "3650"])).toMatchObject(warned);
  });

  test("fails for an unusable file", async () => {
    chmodSync(at("node2.tls.pem"), 0o644);
    expect(await cli(["certs", "show", keys.path])).toMatchObject({
      code: 1,
      stdout: expect.stringContaining("chmod 600"),
    });
  });
});

describe("a node", () => {
  test.each(unusable)("refuses to start with the message: %s", async (cause, content) => {
    writeFileSync(at("node1.tls.pem"), content);
    const result = await check();
    expect(result.stderr).not.toMatch(/[A-Za-z0-9+]{30}/);
    expect(result).toMatchObject(failure(78, cause));
  });

  test("accepts the modes of mounted secrets, but no access for all users", async () => {
    for (const [mode, code] of [
      [0o400, 0],
      [0o440, 0],
      [0o660, 0],
      [0o644, 78],
      [0o602, 78],
    ] as const) {
      chmodSync(at("node1.tls.pem"), mode);
      expect(await check()).toMatchObject({ code });
    }
  });

  test("reads a file with a byte order mark, CRLF and indentation", () => {
    const { pem } = read();
    writeFileSync(at("node1.tls.pem"), `\ufeff${text("node1.tls.pem").replaceAll("\n", "\r\n  ")}`);
    expect(read().pem).toEqual(pem);
  });

  /** @returns the files of a node with TLS on both ports, and its warnings */
  function nodeFiles(): { files: NodeFiles; warnings: string[] } {
    const { configuration } = nodeConfiguration(
      { peerTls: "require", clientTls: "require", tls: at("node1.tls.pem") },
      {},
    );
    const warnings: string[] = [];
    const log = {
      debug() {},
      info() {},
      warn: (_: object, message: string) => void warnings.push(message),
      error() {},
    };
    return { files: new NodeFiles(configuration, log), warnings };
  }

  test("follows its file, survives a broken one, and asks for a restart if the client port cannot change", async () => {
    const { files, warnings } = nodeFiles();
    const tls = files.tls!;
    const [peers, first] = [tls.forPeers()!, tls.credentials];
    const present = mock((): boolean => {
      throw new Error("only Linux can");
    });
    files.clientPort.listen(() => ({ present }));
    const trusted = () => files.clientPort.dial("http://127.0.0.1:1", async (_url, authorities) => authorities);
    rmSync(at("node1.tls.pem"));
    files.refresh(false, Date.now());
    files.refresh(false, Date.now());
    expect(peers.credentials()).toBe(first);
    expect(await trusted()).toContain(first.pem.ca);
    expect(tls.status().problem).toContain("no such file");
    const renewed = await certifyNode(ca, "node1", ["localhost", "127.0.0.1"], days(-1, 100));
    writeFileSync(at("node1.tls.pem"), fileOf(renewed, ca), { mode: 0o600 });
    files.refresh(false, Date.now());
    expect(peers.credentials().pem.key).toBe(keyPem(renewed.key));
    expect(await trusted()).toContain(ca.certificate.toString().trim());
    expect(tls.status()).toMatchObject({ needsRestart: true, problem: undefined });
    expect(warnings).toEqual([
      expect.stringContaining("keeping"),
      expect.stringContaining("(only Linux can): restart this node"),
    ]);
    present.mockReturnValue(true);
    files.refresh(false, Date.now());
    expect(present).toHaveBeenCalledTimes(1);
    expect(files.reload()).toMatchObject({ reloaded: ["tls"], needsRestart: [] });
  });

  test("warns as soon as a short-lived certificate is due, and then once a day", async () => {
    writeFileSync(
      at("node1.tls.pem"),
      fileOf(await certifyNode(ca, "node1", ["localhost", "127.0.0.1"], days(0, 6)), ca),
    );
    const { files, warnings } = nodeFiles();
    const counts = [4.4, 4.6, 5.5, 5.7].map((day) => {
      files.refresh(false, Date.now() + day * DAY_MS);
      return warnings.length;
    });
    expect(counts).toEqual([0, 1, 1, 2]);
  });

  test("finds access.json and sqs.key beside a --tls directory, or else inside it", () => {
    const tls = at("mounted/tls");
    mkdirSync(tls, { recursive: true });
    const security = () => readSecurity(loadSettings("serve", { tls }, {}).settings, "node1", undefined, {});
    for (const place of [tls, at("mounted")]) {
      const files = { accessFile: join(place, "access.json"), sqsKeyFile: join(place, "sqs.key") };
      for (const file of Object.values(files)) writeFileSync(file, "");
      expect(security()).toMatchObject(files);
    }
  });

  test("requires every step beyond loopback, and finds its files beside --secrets", () => {
    const security = (flags: object, isExposed: boolean) =>
      readSecurity(
        loadSettings("serve", flags, {}).settings,
        "node1",
        isExposed ? { cause: "", nodes: new Map() } : undefined,
        {},
      );
    const secrets = at("node1.secrets.json");
    expect(security({ secrets }, false)).toMatchObject({
      ...NO_SECURITY,
      tlsFile: at("node1.tls.pem"),
      accessFile: at("access.json"),
    });
    expect(security({ secrets }, true)).toMatchObject({ peerTls: "require", clientTls: "require", tokens: "require" });
    expect(() => security({ secrets, peerTls: "dial" }, true)).toThrow("--peer-tls is dial");
    expect(() => security({ peerTls: "accept" }, false)).toThrow("give --tls");
  });
});

test("mufakat status names the node to restart and an expiring CA", () => {
  const tls = {
    peer_tls: "dial",
    expires_at_ms: DAY_MS,
    ca_expires_at_ms: DAY_MS,
    ca_renew_at_ms: 0,
    needs_restart: true,
  } as const;
  const shown = tlsText([{ node_id: "a", tls }, { node_id: "b" }], 0);
  expect(shown).toMatch(/a needs a restart.*\nThe CA certificate of a expires.*--ca.*\nb: peer TLS off\n$/);
});
