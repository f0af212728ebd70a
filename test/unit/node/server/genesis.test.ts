import { describe, expect, test } from "bun:test";
import { chmodSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readGenesis, readLedgerIdentity, writeGenesis } from "../../../../src/node/server/features/ledger/genesis.ts";
import { cli } from "../../../support/cli/cli-context.ts";
import { projectRoot } from "../../../support/source-files.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { has } from "../../../support/needs.ts";
import { PRIVATE_MODE } from "../../../support/storage/file-modes.ts";

const nodes = "node1=127.0.0.1:9001,node2=127.0.0.1:9002,node3=127.0.0.1:9003,node4=127.0.0.1:9004";

describe("mufakat init", () => {
  test("writes the validator set and one key per node, readable only by its owner", async () => {
    using directory = temporaryDirectory();
    const keys = join(directory.path, "keys");
    const { code, stdout } = await cli(["init", "--nodes", nodes, keys, "--json"]);
    expect([code, JSON.parse(stdout)]).toMatchObject([0, { genesis: join(keys, "genesis.json") }]);
    const genesis = readGenesis(join(keys, "genesis.json"));
    expect(genesis.nodes).toEqual(["node1", "node2", "node3", "node4"]);
    for (const node of [...genesis.nodes, "operator"]) {
      const path = join(keys, `${node}.secrets.json`);
      expect(statSync(path).mode & 0o777).toBe(PRIVATE_MODE);
      expect(readFileSync(join(keys, "genesis.json"), "utf8")).not.toContain(
        JSON.parse(readFileSync(path, "utf8")).secret_key,
      );
    }
    const again = await cli(["init", "--nodes", nodes, keys]);
    expect(again).toMatchObject({ code: 78, stderr: expect.stringContaining("already contains ledger keys") });
    expect(readGenesis(join(keys, "genesis.json"))).toEqual(genesis);
  });

  test("keeps existing keys on request, but only if they belong to the same nodes", async () => {
    using directory = temporaryDirectory();
    const keys = join(directory.path, "keys");
    const init = (list: string) => cli(["init", "--if-missing", "--nodes", list, keys]);
    expect(await init(nodes)).toMatchObject({ code: 0, stderr: "" });
    const genesis = readGenesis(join(keys, "genesis.json"));
    expect(await init(nodes)).toMatchObject({ code: 0, stderr: "" });
    expect(readGenesis(join(keys, "genesis.json"))).toEqual(genesis);
    const others = await init("node1=127.0.0.1:9001");
    expect(others).toMatchObject({ code: 78, stderr: expect.stringContaining("belong to node1, node2, ") });
  });

  test.if(has("linux"))("can be rerun after the disk took only a part of the genesis file", async () => {
    using directory = temporaryDirectory();
    const seven = [1, 2, 3, 4, 5, 6, 7].map((number) => `node${number}=127.0.0.1:900${number}`).join();
    const init = ["init", "--nodes", seven, directory.path];
    // One block, of 512 or 1,024 bytes by the shell, holds each key, but not the genesis file.
    const limited = ["sh", "-c", 'trap "" XFSZ; ulimit -f 1; exec "$@"', "sh", process.execPath, "src/main.ts"];
    const { exitCode, stderr } = Bun.spawnSync([...limited, ...init], { cwd: projectRoot });
    expect([exitCode, stderr.toString()]).toEqual([78, expect.stringContaining("EFBIG")]);
    expect(await cli(init)).toMatchObject({ code: 0 });
  });

  test("can be rerun after being killed before it wrote the genesis file", async () => {
    using directory = temporaryDirectory();
    writeFileSync(join(directory.path, "node1.secrets.json"), "{", { mode: 0o600 });
    expect(await cli(["init", "--nodes", nodes, directory.path])).toMatchObject({ code: 0 });
    const [genesis, secrets] = ["genesis.json", "node1.secrets.json"].map((name) => join(directory.path, name));
    expect(readLedgerIdentity(genesis!, secrets!, "node1").genesis.nodes).toHaveLength(4);
  });
});

describe("a node's ledger identity", () => {
  const prepared = () => {
    const directory = temporaryDirectory();
    const at = (port: number) => ({ host: "127.0.0.1", port });
    writeGenesis(
      directory.path,
      "test",
      new Map([
        ["node1", at(1)],
        ["node2", at(2)],
      ]),
    );
    const path = (name: string): string => join(directory.path, name);
    return { directory, path, genesis: path("genesis.json"), secrets: path("node1.secrets.json") };
  };

  test("is read from both files", () => {
    const { directory, genesis, secrets } = prepared();
    using _ = directory;
    const { keys, genesis: read } = readLedgerIdentity(genesis, secrets, "node1");
    expect(keys.publicKey).toEqual(read.keys[0]!);
  });

  test("is read from files saved on Windows, and other files are rejected with a reason", () => {
    const { directory, genesis, secrets } = prepared();
    using _ = directory;
    const text = readFileSync(genesis, "utf8");
    writeFileSync(genesis, `\ufeff${text.replaceAll("\n", "\r\n")}`);
    expect(readLedgerIdentity(genesis, secrets, "node1").genesis.nodes).toEqual(["node1", "node2"]);
    writeFileSync(genesis, text, "utf16le");
    expect(() => readGenesis(genesis)).toThrow(
      `The genesis file ${genesis} is not UTF-8 text: save it as UTF-8. Use the file that "mufakat init" wrote.`,
    );
    if (has("posix")) expect(() => readGenesis("/dev/zero")).toThrow("has more than 65536 bytes");
  });

  test.if(has("posix"))("is accepted with a warning if the key is world-readable", async () => {
    const { directory, genesis, secrets } = prepared();
    using _ = directory;
    const part = ["--genesis", genesis, "--secrets", secrets, "--peer-listen", "127.0.0.1:1"];
    const check = () => cli(["serve", "--check", "--id", "node1", "--data", `${secrets}.data`, ...part]);
    expect(await check()).toMatchObject({ code: 0, stderr: "" });
    chmodSync(secrets, 0o644);
    expect(await check()).toMatchObject({ code: 0, stderr: expect.stringContaining(`chmod 600 ${secrets}`) });
  });

  // Rule P6.
  test("is refused in one sentence when the key is another node's", async () => {
    const { directory, genesis, path } = prepared();
    using _ = directory;
    const flags = ["--genesis", genesis, "--secrets", path("node2.secrets.json")];
    const { code, stderr } = await cli(["serve", "--check", "--id", "node1", ...flags]);
    expect(code).toBe(78);
    expect(stderr).toMatch(/^mufakat: The key in \S+ \(of node2\) does not match the key of node1 in \S+: [^\n]+\n$/);
  });

  test.each([
    [
      "a node that is not in the genesis file",
      (files: ReturnType<typeof prepared>) => [files.genesis, files.secrets, "node9"],
    ],
    ["a missing secrets file", (files: ReturnType<typeof prepared>) => [files.genesis, files.path("none"), "node1"]],
    ["swapped files", (files: ReturnType<typeof prepared>) => [files.secrets, files.genesis, "node1"]],
  ])("is refused for %s", (_what, choose) => {
    const files = prepared();
    using _ = files.directory;
    const [genesis = "", secrets = "", node = ""] = choose(files);
    expect(() => readLedgerIdentity(genesis, secrets, node)).toThrow(/^The [^\n]+\.$|^There is no [^\n]+\.$/);
  });

  test("is rejected if a key in the genesis file was changed", () => {
    const { directory, genesis, secrets } = prepared();
    using _ = directory;
    const text = readFileSync(genesis, "utf8");
    const at = text.indexOf('"public_key": "') + 20;
    writeFileSync(genesis, text.slice(0, at) + (text[at] === "0" ? "1" : "0") + text.slice(at + 1));
    expect(() => readLedgerIdentity(genesis, secrets, "node1")).toThrow(/was changed/);
  });

  test("needs both files, and allows --chaos only on loopback", async () => {
    const { directory, genesis, secrets } = prepared();
    using _ = directory;
    expect(await cli(["serve", "--check", "--genesis", genesis])).toMatchObject({ code: 78 });
    const flags = ["--genesis", genesis, "--secrets", secrets, "--chaos", "--insecure", "--listen", "0.0.0.0:8001"];
    const { code, stderr } = await cli(["serve", "--check", ...flags]);
    expect([code, stderr]).toEqual([78, expect.stringContaining("--chaos requires loopback addresses")]);
  });
});
