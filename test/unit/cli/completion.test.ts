/** Types into an interactive bash that has loaded the completion script. */
import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cli } from "../../support/cli/cli-context.ts";
import { has } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const directory = temporaryDirectory();
afterAll(() => directory[Symbol.dispose]());
writeFileSync(join(directory.path, "script"), (await cli(["completion", "bash"])).stdout);
writeFileSync(join(directory.path, "secret.txt"), "");

writeFileSync(join(directory.path, "stores"), "orders\nmy $(touch ran) 'store'\n");

/** Prints its arguments, or lists the stores with a prefix. */
const MUFAKAT =
  'mufakat() { if [[ ${3-} == --names ]]; then local prefix=${4-}; grep "^${prefix#--prefix=}" stores; else printf "%s " "$@"; fi; }';

/** Types the keys after `mufakat `. @returns the arguments that the command then gets */
async function typed(keys: string, setUp = ""): Promise<string> {
  const lines = [setUp, 'eval "$(cat script)"', MUFAKAT, `mufakat ${keys}`];
  const bash = Bun.spawn(["bash", "--norc", "--noprofile", "-i"], {
    cwd: directory.path,
    env: { PATH: process.env["PATH"], HOME: directory.path, TERM: "dumb", INPUTRC: "/dev/null" },
    stdin: Buffer.from(`${lines.join("\n")}\n`),
    stderr: "ignore",
    // An interactive shell would take over the terminal of the test run.
    detached: true,
  });
  return (await new Response(bash.stdout).text()).trim();
}

describe.if(has("posix", "bash"))("Tab in bash", () => {
  test.each([
    ["qu\t", "queue"],
    ["qu\tsch\tse\t", "queue schedule set"],
    ["queue li\t", "queue list"],
    ["queue list --pre\t", "queue list --prefix"],
    ["hel\tqu\tpub\t", "help queue publish"],
    ["queue publish mails --dedu\t", "queue publish mails --dedupe-id"],
    ["lock run --url=localhost:8001 job --gr\t", "lock run --url=localhost:8001 job --grace"],
    ["queue push set q --secret-file sec\t", "queue push set q --secret-file secret.txt"],
    ["store get ord\t", "store get orders"],
    ["store export orders sec\t", "store export orders secret.txt"],
    ["store stats my\\ \t", "store stats my $(touch ran) 'store'"],
    ["completion \tb\t", "completion bash"],
  ])("completes %j", async (keys, line) => {
    expect(await typed(keys)).toBe(line);
  });

  test.each([
    ["a hidden flag", "serve --superv"],
    ["a flag of the command that lock run starts", "lock run job -- ls --gr"],
    ["a flag of an unknown command", "nosuch --js"],
    ["a store in the place of a key", "store get orders ord"],
    ["a store of another cluster than that of --url", "store get --url localhost ord"],
    ["a command in the place of an argument", "queue stats pub"],
  ])("does not complete %s", async (_case, keys) => {
    expect(await typed(`${keys}\t`)).toBe(keys);
  });

  test("works with the user's options and IFS", async () => {
    expect(await typed("qu\tpub\t", "set -u; IFS=:")).toBe("queue publish");
  });

  test("runs nothing that was typed", async () => {
    const clearLine = "\u0015";
    expect(await typed(`'$(touch ran)' \t${clearLine}mufakat '$(touch ran)\t${clearLine}mufakat ver\t`)).toBe(
      "version",
    );
    expect(existsSync(join(directory.path, "ran"))).toBe(false);
  });
});
