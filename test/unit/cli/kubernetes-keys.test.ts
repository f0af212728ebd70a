import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { appendFileSync, copyFileSync, existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { carryFiles } from "../../../src/node/server/features/ledger/carry-files.ts";
import { readGenesis, readSecrets, writeGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { KeyFiles } from "../../../src/node/server/features/ledger/key-files.ts";
import { readNodeCertificate } from "../../../src/node/server/plumbing/tls/node-certificate.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

let keys: ReturnType<typeof temporaryDirectory>;
const at = (name: string): string => join(keys.path, name);
const read = (pod: string, directory = ".") => readNodeCertificate(at(`${directory}/${pod}.tls.pem`), pod);
const certs = (...words: string[]) => cli(["certs", ...words, "--dir", keys.path]);
const refusal = (code: number, message: string) => ({ code, stdout: "", stderr: expect.stringContaining(message) });
const COMMON = [
  ...[0, 1, 2, 3, 4, 5, 6].map((n) => `q-${n}.tls.pem`),
  "ca.pem",
  "access.json",
  "sqs.key",
  "genesis.json",
];

async function expectSecret(directory: string, validators: readonly string[]): Promise<void> {
  const files = [...COMMON, ...validators.map((pod) => `${pod}.secrets.json`)];
  const data = Object.fromEntries(files.map((file) => [file, readFileSync(join(directory, file), "base64")]));
  const { stdout } = await cli(["certs", "secret", "q", "--dir", directory]);
  expect(JSON.parse(stdout)).toEqual({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "q" },
    type: "Opaque",
    data,
  });
}

beforeEach(async () => {
  keys = temporaryDirectory();
  const { stdout } = await cli(["init", keys.path, "--kubernetes", "shop/q", "--names", "q.example"]);
  expect(stdout).toContain(`certs secret q --dir ${keys.path} | kubectl create -n shop -f -`);
});
afterEach(() => keys[Symbol.dispose]());

describe("--kubernetes", () => {
  test("init, renew and issue give a spare pod the same names", async () => {
    expect(readGenesis(at("genesis.json")).addresses).toEqual([
      "q-0.q-nodes:9001",
      "q-1.q-nodes:9001",
      "q-2.q-nodes:9001",
    ]);
    const { hosts, pem } = read("q-6");
    expect(hosts.join(" ")).toBe(
      "q-6.q-nodes q-6.q-nodes.shop q-6.q-nodes.shop.svc q-6.q-nodes.shop.svc.cluster.local " +
        "q q.shop q.shop.svc q.shop.svc.cluster.local q.example localhost 127.0.0.1 ::1",
    );
    await certs("renew");
    expect(read("q-6").pem.cert).not.toBe(pem.cert);
    expect(read("q-6").hosts).toEqual(hosts);
    rmSync(at("q-6.tls.pem"));
    await certs("issue", "q-6", "--kubernetes", "shop/q", "--names", "q.example");
    expect(read("q-6").hosts).toEqual(hosts);
  });

  test("--if-missing adds the spare pods to keys that were made with --nodes", async () => {
    await cli(["init", at("old"), "--nodes", "q-0=q-0.q-nodes:9001"]);
    expect(await cli(["certs", "secret", "q", "--dir", at("old")])).toMatchObject({ code: 0 });
    await cli(["init", at("old"), "--if-missing", "--kubernetes=shop/q", "--replicas=1", "--cluster-domain=k8s.test."]);
    expect(read("q-6", "old").hosts).toContain("q.shop.svc.k8s.test");
    await expectSecret(at("old"), ["q-0"]);
  });

  test.each([
    ["q.other", "--kubernetes other/q"],
    ["q.shop.svc.k8s.test", "--kubernetes shop/q --cluster-domain k8s.test"],
  ])("--if-missing refuses certificates that lack %s", async (name, flags) => {
    expect(await cli(["init", keys.path, "--if-missing", ...flags.split(" ")])).toMatchObject(refusal(78, name));
  });

  test("wrong flags write nothing", async () => {
    for (const [flags, message] of Object.entries({
      "--days 9": "--nodes needs a value",
      "--kubernetes q": "NAMESPACE/NAME",
      "--kubernetes shop/Q": "lowercase",
      "--kubernetes shop/q --replicas 8": "from 1 to 7",
      "--kubernetes shop/q --cluster-domain a..b": "DNS name",
      "--kubernetes shop/q --nodes a=a:1": "not both",
      "--nodes a=a:1 --replicas 3": "needs --kubernetes",
      "--nodes a=a:1 --cluster-domain a": "needs --kubernetes",
    })) {
      expect(await cli(["init", at("new"), ...flags.split(" ")])).toMatchObject(refusal(64, message));
    }
    expect(existsSync(at("new"))).toBe(false);
    expect(await certs("issue", "q-7", "--kubernetes", "shop/q")).toMatchObject(refusal(64, "not a pod of q"));
  });
});

describe("mufakat certs secret", () => {
  test("has only the nodes' present keys, also after the validators change or the ledger is continued", async () => {
    await expectSecret(keys.path, ["q-0", "q-1", "q-2"]);
    const genesis = readGenesis(at("genesis.json"));
    const files = (pod: string): KeyFiles => new KeyFiles(keys.path, pod, genesis.clusterId);
    for (const pod of ["q-0", "q-1", "q-3"]) files(pod).create();
    for (const pod of ["q-1", "q-3"]) files(pod).install();
    files("q-2").retire();
    await expectSecret(keys.path, ["q-0", "q-1", "q-3"]);

    const ledgerEnd = { sequence: 0, batch: 0, chainHash: "0".repeat(64) };
    const continued = {
      genesis,
      ledgerEnd,
      runsIn: "restored",
      operator: readSecrets(at("operator.secrets.json")).keys,
    };
    writeGenesis(at("next"), "mufakat", new Map([["q-0", { host: "q-0.q-nodes", port: 9001 }]]), continued);
    carryFiles(keys.path, at("next"));
    await expectSecret(at("next"), ["q-0"]);
  });

  test("refuses a directory with a missing or foreign file", async () => {
    expect(await certs("secret", "other")).toMatchObject(refusal(78, "not a pod of other"));
    await cli(["init", at("other"), "--nodes", "q-0=elsewhere:9001,q-1=q-1.q-nodes:9001"]);
    for (const [file, replacement] of [
      ["access.json"],
      ["ca.pem"],
      ["genesis.json"],
      ["q-4.tls.pem"],
      ["access.json", "admin.token"],
      ["q-0.secrets.json", "operator.secrets.json"],
      ["q-0.secrets.json", "other/q-0.secrets.json"],
      ["q-0.tls.pem", "other/q-0.tls.pem"],
      ["q-1.tls.pem", "other/q-1.tls.pem"],
    ] as [string, string?][]) {
      copyFileSync(at(file), at("saved"));
      rmSync(at(file));
      if (replacement !== undefined) copyFileSync(at(replacement), at(file));
      expect(await certs("secret", "q")).toMatchObject(refusal(78, at(file)));
      copyFileSync(at("saved"), at(file));
    }
    rmSync(at("access.json"));
    expect(await certs("secret", "q")).toMatchObject(refusal(78, "give --dir"));
    appendFileSync(at("ca.pem"), readFileSync(at("ca.key")));
    expect(await certs("secret", "q")).toMatchObject(refusal(78, "has a private key"));
  });
});

test("--secret-name names the Secret, while NAME still names the pods", async () => {
  const { stdout } = await certs("secret", "q", "--secret-name", "1.keys");
  expect(JSON.parse(stdout).metadata).toEqual({ name: "1.keys" });
  expect(await certs("secret", "q", "--secret-name", "My_keys")).toMatchObject(refusal(64, "lowercase"));
});
