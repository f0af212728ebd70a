/** Tests what the command does with the words that people try first. */
import { describe, expect, test } from "bun:test";
import { loadCommands } from "../../../src/cli/command-tree.ts";
import { cli, type CliRun } from "../../support/cli/cli-context.ts";
import { commandsUnder } from "../../support/cli/command-tree.ts";

const commands = await loadCommands();

const run = (line: string): Promise<CliRun> => cli(line.split(" "));

describe("a suggestion", () => {
  test.each([
    "jobs get",
    "jobs requeue",
    "restart",
    "remove",
    "stop",
    "upgrade",
    "queue create",
    "queue push get",
    "cluster move",
    "lock acquire",
    "constructor",
    "queue pause q --force",
    "queue ls --all",
    "serve --port 1",
  ])("is not made for %s", async (line) => {
    const { code, stderr } = await run(line);
    expect(code).toBe(64);
    expect(stderr).not.toContain("did you mean");
  });

  test.each([
    ["queeu", "queue"],
    ["queues", "queue"],
    ["job", "jobs"],
    ["wueue", "queue"],
    ["hlep", "help"],
    ["queue pub", "publish"],
    ["queue lsit", "list"],
    ["queue status", "stats"],
    ["cache delete", "del"],
    ["--verison", "version"],
    ["queue publish q --dealy 1", "--delay"],
    ["queue publish q --dedupe 1", "--dedupe-id"],
    ["queue publish q --dedupe_id=1", "--dedupe-id"],
    ["queue ls --hlep", "--help"],
  ])("for %s is %s", async (line, meant) => {
    expect((await run(line)).stderr).toContain(`(did you mean ${meant}?)`);
  });

  test("points to the help of the group", async () => {
    expect((await run("jobs get")).stderr).toContain('"mufakat jobs --help"');
  });
});

describe("help", () => {
  test.each([
    ["help", "--help"],
    ["help help", "--help"],
    ["help queue", "queue --help"],
    ["queue help", "queue --help"],
    ["help queue publish", "queue publish --help"],
    ["queue help publish", "queue publish --help"],
    ["queue schedule help", "queue schedule --help"],
    ["help lock run", "lock run --help"],
    ["help queue purge mails", "queue purge --help"],
    ["help queue purge -- mails", "queue purge --help"],
    ["status help", "status --help"],
  ])("as in %s prints %s", async (line, flagged) => {
    expect(await run(line)).toEqual({ code: 0, stdout: (await run(flagged)).stdout, stderr: "" });
  });

  test("on an unknown command is a usage error", async () => {
    const { code, stderr } = await run("help queue pubilsh");
    expect(code).toBe(64);
    expect(stderr).toContain("did you mean publish?");
  });

  test("remains a valid name of a queue", async () => {
    expect((await run("queue publish help {")).code).toBe(65);
  });
});

describe("list and ls", () => {
  const listings = commandsUnder(commands).flatMap(({ name }) => /^(.*) (?:ls|list)$/.exec(name)?.[1] ?? []);

  test.each([...listings, "certs", "ring", "cluster"])("are both commands of %s", async (group) => {
    const description = async (word: string): Promise<string | undefined> =>
      (await run(`${group} ${word} --help`)).stdout.split("\n\n")[1];
    expect(await description("list")).toBeString();
    expect(await description("list")).toBe(await description("ls"));
  });
});
