/** Real nodes read certificates as cert-manager writes them, from volumes that change as the kubelet changes them. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { cli } from "../../support/cli/cli-context.ts";
import { presentedAt } from "../../support/cluster/presented-certificate.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

type Secret = Record<"tls.key" | "tls.crt" | "ca.crt", string>;

const CA = ["basicConstraints=critical,CA:TRUE", "keyUsage=keyCertSign"];
const NAMES = "subjectAltName=DNS:localhost,IP:127.0.0.1";
const NODE = [NAMES, "extendedKeyUsage=serverAuth,clientAuth"];
const ecKey = (type: "sec1" | "pkcs8"): string =>
  generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ type, format: "pem" }).toString();
const rsaKey = (): string =>
  generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ type: "pkcs1", format: "pem" }).toString();

let work: ReturnType<typeof temporaryDirectory>;
const at = (name: string): string => join(work.path, name);
const text = (name: string): string => readFileSync(at(name), "utf8");

/** Writes NAME.key and NAME.crt. */
function sign(name: string, subject: string, extensions: readonly string[], key: string, issuer?: string): void {
  writeFileSync(at(`${name}.key`), key);
  const signer = issuer === undefined ? "" : ` -CA ${issuer}.crt -CAkey ${issuer}.key`;
  const request = `req -x509 -new -config /dev/null -days 90 -key ${name}.key -out ${name}.crt${signer}`.split(" ");
  const added = extensions.flatMap((extension) => ["-addext", extension]);
  execFileSync("openssl", [...request, "-subj", subject, ...added], { cwd: work.path, stdio: "pipe" });
}

function issue(id: string, issuer: string, key = ecKey("pkcs8"), extensions = NODE, unit = "mufakat node"): Secret {
  sign(id, `/OU=${unit}/CN=${id}`, extensions, key, issuer);
  const chain = issuer === "root" ? "" : text(`${issuer}.crt`);
  return { "tls.key": key, "tls.crt": text(`${id}.crt`) + chain, "ca.crt": text("root.crt") };
}

/** Each file is a link through `..data`, which one rename points to a new directory. */
function project(volume: string, files: Readonly<Record<string, string>>): void {
  mkdirSync(volume, { recursive: true });
  const link = join(volume, "..data");
  const former = existsSync(link) ? realpathSync(link) : undefined;
  const next = mkdtempSync(join(volume, "..version"));
  for (const [name, content] of Object.entries(files)) {
    writeFileSync(join(next, name), content, { mode: 0o440 });
    if (former === undefined) symlinkSync(join("..data", name), join(volume, name));
  }
  symlinkSync(basename(next), `${link}_tmp`);
  renameSync(`${link}_tmp`, link);
  if (former !== undefined) rmSync(former, { recursive: true });
}

describe.if(has("openssl", "linux"))("--tls with a directory", () => {
  beforeAll(() => {
    work = temporaryDirectory();
    sign("root", "/CN=Company", CA, rsaKey());
    sign("intermediate", "/CN=Team", CA, ecKey("sec1"), "root");
  });
  afterAll(() => work[Symbol.dispose]());

  test.each(["root", "intermediate"])(
    "nodes under a foreign %s join, and renew every form without a restart",
    async (issuer) => {
      await using nodes = await ProcessCluster.start({
        size: 3,
        initialMembers: 2,
        secure: true,
        startOnly: [],
        flags: SLOW_HEARTBEATS,
      });
      nodes.ca = text("root.crt");
      const install = (id: string, key: string): string => {
        const secret = issue(id, issuer, key);
        project(at(id), { ...secret, "all.pem": Object.values(secret).join("") });
        return new X509Certificate(secret["tls.crt"]).fingerprint256;
      };
      const keys = { node1: rsaKey, node2: () => ecKey("pkcs8"), node3: () => ecKey("sec1") };
      for (const [id, newKey] of Object.entries(keys)) install(id, newKey());
      nodes.startNode("node1", {
        "--tls": at("node1"),
        "--client-cert": at("node1/tls.crt"),
        "--client-key": at("node1/tls.key"),
      });
      nodes.startNode("node2", { "--tls": at("node2/all.pem") });
      await nodes.ready("node1");
      nodes.startNode("node3", { "--tls": at("node3") });
      await nodes.ready("node3");

      await Promise.all(
        Object.entries(keys).map(([id, newKey]) => {
          const renewed = install(id, newKey());
          const options = { deadlineMs: 60_000, intervalMs: 100, what: `the new certificate of ${id}` };
          return eventually(async () => (await presentedAt(nodes.node(id).clientPort)) === renewed, options);
        }),
      );
      // The restart makes the peers use their renewed certificates.
      await nodes.kill("node2");
      nodes.startNode("node2", { "--tls": at("node2") });
      await nodes.leader();

      const environment = {
        MUFAKAT_TLS: at("node3"),
        MUFAKAT_CLIENT_TLS: "require",
        MUFAKAT_LISTEN: `127.0.0.1:${nodes.node("node3").clientPort}`,
        MUFAKAT_TOKEN: nodes.adminToken,
      };
      writeFileSync(at("issuers.pem"), text("intermediate.crt") + text("root.crt"));
      const audit = ["audit", "verify", "--data", nodes.node("node1").dataDirectory, "--ca", at("issuers.pem")];
      for (const words of [
        ["healthcheck"],
        ["lock", "ls"],
        ["certs", "show", at("node3"), at("node3/tls.crt")],
        audit,
      ]) {
        expect(await cli(words, { environment })).toMatchObject({ code: 0 });
      }
    },
  );

  test("serve --check and certs show say what a certificate lacks", async () => {
    const check = () => cli(["serve", "--check", "--data", at("data"), "--peer-tls", "require", "--tls", at("volume")]);
    const good = issue("node1", "intermediate");
    project(at("volume"), good);
    expect(await check()).toMatchObject({ code: 0 });
    const { "ca.crt": _ca, ...withoutCa } = good;
    const faults: [string, Record<string, string>][] = [
      ["ca.crt cannot be read", withoutCa],
      ["but not its root", { ...good, "ca.crt": text("intermediate.crt") }],
      ["does not match", { ...good, "tls.key": ecKey("sec1") }],
      ["OU=mufakat node", issue("node1", "root", undefined, NODE, "other")],
      ["client auth", issue("node1", "root", undefined, [NAMES, "extendedKeyUsage=serverAuth"])],
      ["the name localhost", issue("node1", "root", undefined, ["subjectAltName=DNS:node1"])],
    ];
    for (const [message, files] of faults) {
      project(at("volume"), files);
      expect(await check()).toMatchObject({ code: 78, stderr: expect.stringContaining(message) });
      expect(await cli(["certs", "show", at("volume")])).toMatchObject({
        code: 1,
        stdout: expect.stringContaining(message),
      });
    }
  });
});
