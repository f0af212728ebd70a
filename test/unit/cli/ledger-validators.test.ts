/** `ledger rotate`, `add` and `remove` against a node that the test scripts. */
import { afterAll, expect, test } from "bun:test";
import { copyFileSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withLedger } from "../../../src/cli/commands/up/plan.ts";
import { Ed25519Checker } from "../../../src/node/io/crypto/ed25519.ts";
import { encodeUtf8 } from "../../../src/core/kernel/utf8.ts";
import { requestBytes } from "../../../src/core/pbft/statement.ts";
import { readSecrets } from "../../../src/node/server/features/ledger/genesis.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";
import { appOver } from "../../support/http/app.ts";
import { WrittenLedger } from "../../support/ledger/written-ledger.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { PRIVATE_MODE } from "../../support/storage/file-modes.ts";

const folder = temporaryDirectory();
afterAll(() => folder[Symbol.dispose]());
const view = (await (
  await appOver(new ScriptedControlGroup()).app.request("/cluster?consistency=local")
).json()) as object;

interface Change {
  readonly replaces_validator_set: number;
  readonly validators: readonly { readonly node: string; readonly public_key: string }[];
  readonly timestamp: number;
  readonly signature: string;
}

class ScriptedNode implements AsyncDisposable {
  readonly directory = join(folder.path, crypto.randomUUID());
  readonly ledger: WrittenLedger;
  readonly received: Change[] = [];
  /** Replaces fields of the list of validators. */
  lie: object = {};
  /** Fails the next change, before or after it takes effect. */
  failure: { readonly code: string; readonly status: number; readonly takesEffect?: boolean } | undefined;
  private readonly server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => this.answer(request) });

  constructor(count = 4) {
    this.ledger = new WrittenLedger(this.directory, count);
  }

  run(...inputs: string[]) {
    return cli(["ledger", ...inputs, "--dir", this.directory, "--url", this.server.url.origin]);
  }

  path(name: string): string {
    return join(this.directory, name);
  }

  /** The public key in each file of the node. */
  keysOf(node: string): Record<string, string> {
    const names = readdirSync(this.directory).filter((name) => name.startsWith(node));
    const kinds = names.map((name) => name.replace(/^.*json\.?|-.*/g, "") || "present");
    return Object.fromEntries(
      names.map((name, at) => [kinds[at]!, readSecrets(this.path(name)).keys.publicKey.toHex()]),
    );
  }

  keyOf(node: string): string {
    return this.ledger.present.members.get(node)!.publicKey.toHex();
  }

  private async answer(request: Request): Promise<Response> {
    const { genesis, present, changes } = this.ledger;
    if (!request.url.endsWith("/pbft/validators")) {
      return Response.json(view);
    }
    if (request.method === "POST") return this.change((await request.json()) as Change);
    const validators = [...present.members.keys()].map((node) => ({ node, public_key: this.keyOf(node) }));
    const listed = { cluster_id: genesis.clusterId, validator_set: present.number, validators };
    return Response.json({ ...listed, ...(changes.length > 0 && { changes }), ...this.lie });
  }

  private change(change: Change): Response {
    const { ledger, failure } = this;
    const { timestamp, signature, ...operation } = change;
    const signed = requestBytes(ledger.genesis.clusterId, timestamp, encodeUtf8(JSON.stringify(operation)));
    expect(new Ed25519Checker().isSigned(ledger.operator.publicKey, signed, Uint8Array.fromHex(signature))).toBe(true);
    this.received.push(change);
    this.failure = undefined;
    const error =
      failure && Response.json({ error: { code: failure.code, message: "No." } }, { status: failure.status });
    if (error !== undefined && failure?.takesEffect !== true) return error;
    // The command must have saved the new key before it submits the change. Otherwise a crash could lose the key.
    const stored = readdirSync(this.directory).filter((name) => /secrets.json(.new)?$/.test(name));
    const pairs = stored.map((name) => readSecrets(this.path(name)).keys);
    const removed = [...ledger.present.members.keys()].filter(
      (node) => !change.validators.some((each) => each.node === node),
    );
    const sequence = ledger.change({
      ...Object.fromEntries(removed.map((node) => [node, false])),
      ...Object.fromEntries(
        change.validators.map(({ node, public_key: key }) => [
          node,
          pairs.find(({ publicKey }) => publicKey.toHex() === key)!,
        ]),
      ),
    });
    return error ?? Response.json({ status: "changed", validator_set: ledger.present.number, sequence });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.server.stop(true);
  }
}

test("rotate replaces the key file, sets the old key aside, and says what to do next", async () => {
  await using node = new ScriptedNode();
  const old = node.keyOf("node3");
  const { code, stdout, stderr } = await node.run("rotate", "node3");
  expect([code, node.keysOf("node3")]).toEqual([0, { present: node.keyOf("node3"), retired: old }]);
  expect(node.keyOf("node3")).not.toBe(old);
  expect(statSync(node.path("node3.secrets.json")).mode & 0o777).toBe(PRIVATE_MODE);
  expect(stdout).toMatch(
    /^validator set 2 since entry 1: node1, node2, node3, node4 .*\n.*node3.secrets.json. Copy it/,
  );
  expect(stderr).toMatch(/Destroy every copy .*node3.secrets.json.retired-/);
});

test.each([true, false])(
  "an interrupted rotation is completed with the same key (it took effect: %p)",
  async (takesEffect) => {
    await using node = new ScriptedNode();
    const old = node.keyOf("node3");
    node.failure = { code: "outcome_unknown", status: 504, takesEffect };
    expect(await node.run("rotate", "node3")).toMatchObject({
      code: 69,
      stderr: expect.stringContaining("Run this command again"),
    });
    const { present, new: fresh } = node.keysOf("node3");
    expect(present).toBe(old);
    const { stdout } = await node.run("rotate", "node3", "--json");
    expect(JSON.parse(stdout)).toMatchObject({ status: takesEffect ? "unchanged" : "changed", validator_set: 2 });
    expect([node.keyOf("node3"), node.keysOf("node3")]).toEqual([fresh!, { present: fresh!, retired: old }]);
  },
);

test.each(["empty", "retired"])("a pending key file that is %s gives way to a new key", async (state) => {
  await using node = new ScriptedNode();
  const text = readFileSync(node.path("node3.secrets.json"));
  await node.run("rotate", "node3");
  writeFileSync(node.path("node3.secrets.json.new"), state === "empty" ? "" : text);
  expect((await node.run("rotate", "node3")).code).toBe(0);
  expect(new Set(node.received.map(({ validators }) => validators[2]!.public_key)).size).toBe(2);
  expect(readdirSync(node.directory).filter((name) => name.includes("retired"))).toHaveLength(2);
  expect(node.keyOf("node3")).not.toBe(node.ledger.first.members.get("node3")!.publicKey.toHex());
});

test("add keeps its key after a refusal, remove retires it, and both can be repeated", async () => {
  await using node = new ScriptedNode();
  const statusOf = async (verb: string) =>
    (JSON.parse((await node.run(verb, "node5", "--json")).stdout) as { status: string }).status;
  node.failure = { code: "no_quorum", status: 409 };
  expect((await node.run("add", "node5")).stderr).toContain("The key of node5 waits in");
  const { present } = node.keysOf("node5");
  expect([await statusOf("add"), await statusOf("add"), node.keyOf("node5")]).toEqual([
    "changed",
    "unchanged",
    present!,
  ]);
  expect([await statusOf("remove"), await statusOf("remove")]).toEqual(["changed", "unchanged"]);
  expect(node.keysOf("node5")).toEqual({ retired: present! });
  await statusOf("add");
  expect(node.keyOf("node5")).not.toBe(present!);
});

test("up starts exactly the nodes that have a key file as validators", async () => {
  await using node = new ScriptedNode(2);
  await node.run("add", "node3");
  await node.run("remove", "node1");
  const nodes = ["node1", "node2", "node3", "node4"].map((id) => ({ id, port: 1, peerPort: 1, inputs: [] }));
  const plan = withLedger({ nodes, isNew: false, dataDirectory: node.directory, logFormat: "json" }, "test");
  expect(plan.nodes.map(({ inputs }) => inputs.includes("--secrets"))).toEqual([false, true, true, false]);
});

test("the operator signs only keys that follow from the genesis", async () => {
  await using node = new ScriptedNode();
  node.lie = { validators: [{ node: "node1", public_key: "ab".repeat(32) }] };
  expect((await node.run("remove", "node4")).code).toBe(0);
  expect(node.received[0]!.validators.map(({ public_key: key }) => key)).toEqual(
    ["node1", "node2", "node3"].map((id) => node.keyOf(id)),
  );
  node.lie = {
    changes: JSON.parse(JSON.stringify(node.ledger.changes).replace(node.keyOf("node1"), "ab".repeat(32))) as unknown,
  };
  expect(await node.run("remove", "node3")).toMatchObject({
    code: 65,
    stderr: expect.stringContaining("cannot be trusted"),
  });
  expect(node.received).toHaveLength(1);
});

const copy = (node: ScriptedNode, from: string, to: string) =>
  copyFileSync(node.path(`${from}.secrets.json`), node.path(`${to}.secrets.json`));

test.each<[string, string, (node: ScriptedNode) => unknown, number, string]>([
  ["rotate node1", "without a genesis", (node) => rmSync(node.path("genesis.json")), 78, "with --dir"],
  [
    "rotate node1",
    "without the operator's key",
    (node) => rmSync(node.path("operator.secrets.json")),
    78,
    "--operator",
  ],
  ["add node2", "with a wrong key", (node) => copy(node, "node1", "operator"), 78, "is not the operator's key"],
  ["rotate node1", "over another's key", (node) => copy(node, "operator", "node1"), 78, "move it away"],
  ["rotate node1", "on another ledger", (node) => (node.lie = { cluster_id: "0" }), 78, "another ledger"],
  ["rotate node2", "for no validator", () => {}, 1, "not a validator: the ledger has node1"],
  ["remove node2", "for no validator", () => {}, 1, "not a validator"],
  ["add node1", "for a validator", () => {}, 1, "a validator already"],
  ["add operator", "for the operator", () => {}, 64, "not of a validator"],
  ["remove node1", "for the last one", () => {}, 1, "last validator"],
])("%s %s sends nothing and writes no key", async (line, _, prepare, code, text) => {
  await using node = new ScriptedNode(1);
  prepare(node);
  const before = readdirSync(node.directory);
  expect(await node.run(...line.split(" "))).toMatchObject({ code, stderr: expect.stringContaining(text) });
  expect([node.received, readdirSync(node.directory)]).toEqual([[], before]);
});
