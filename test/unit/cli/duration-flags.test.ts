import { describe, expect, test } from "bun:test";
import { durationMsOf } from "../../../src/api/text/duration.ts";
import { loadCommands } from "../../../src/cli/command-tree.ts";
import { isGroup, readCommandLine } from "../../../src/cli/support/definition/command-line.ts";
import { nodeSettings } from "../../../src/node/settings/definitions.ts";
import { Settings } from "../../../src/node/settings/settings.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { commandsUnder } from "../../support/cli/command-tree.ts";
import { QueueNode } from "../../support/queues/queue-node.ts";

const commands = await loadCommands();

/** Runs the parser of one flag, which is named in camel case. */
function parseFlag(command: string, flag: string, input: string): unknown {
  const { target } = readCommandLine(commands, command.split(" "));
  const flags = isGroup(target) ? {} : (target.parameters.flags ?? {});
  return (flags as Record<string, { parse(input: string): unknown }>)[flag]?.parse(input);
}

describe("a duration", () => {
  test.each([
    ["250ms", 250],
    ["0s", 0],
    ["0.07s", 70],
    [".5s", 500],
    ["5m", 300_000],
    ["1.5h", 5_400_000],
    ["1h30m", 5_400_000],
    ["1m1ms", 60_001],
    ["2d12h", 216_000_000],
  ])("of %s is %i ms", (text, ms) => {
    expect(durationMsOf(text)).toBe(ms);
  });

  test.each(["", "5", "m", "5M", "5 m", "-5m", "1h30", "5min", "1e3s", "1..5s", "5m\n", "1w"])("is not %j", (text) => {
    expect(durationMsOf(text)).toBeUndefined();
  });
});

describe("a flag of seconds", () => {
  const flags = commandsUnder(commands)
    .filter(({ name }) => name !== "serve" && name !== "up")
    .flatMap(({ name, placeholders }) =>
      placeholders.filter(([, placeholder]) => placeholder === "SECONDS").map(([flag]) => [name, flag] as const),
    );

  test.each(flags)("such as %s %s reads 0.5m10s as 40", (command, flag) => {
    const name = flag.slice(2).replaceAll(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
    expect(parseFlag(command, name, "0.5m10s")).toBeNumber();
    expect(parseFlag(command, name, "0.5m10s")).toBe(parseFlag(command, name, "40"));
  });

  test("reaches the node as a number of seconds", async () => {
    await using node = new QueueNode();
    await cli(["queue", "settings", "x", "--visibility", "1m1ms", "--url", node.url]);
    expect((await node.queues.settings("x")).visibilityMs).toBe(60_001);
  });

  test.each([
    ["queue receive q --wait 2m", 'from 0 to 60, not "2m"'],
    ["queue publish q 1 --delay 9999d", 'not "9999d"'],
    ["queue publish q 1 --delay 5min", "ms, s, m, h and d"],
    ["queue receive q --wait 1w", "ms, s, m, h and d"],
    ["queue publish q 1 --priority 1s", "--priority"],
  ])("is refused in %s", async (line, reason) => {
    const { code, stderr } = await cli(line.split(" "));
    expect(code).toBe(64);
    expect(stderr).toContain(reason);
  });

  test("has its units in the help", async () => {
    expect((await cli(["queue", "publish", "--help"])).stdout).toContain("1h30m");
  });
});

describe("other flags of durations", () => {
  test.each([
    ["token create", "expires", "1h30m", 5_400],
    ["token create", "expires", "90d", 7_776_000],
    ["certs issue", "days", "90d", 90],
    ["certs issue", "days", "90", 90],
  ])("such as %s --%s read %s", (command, flag, input, value) => {
    expect(parseFlag(command, flag, input)).toBe(value);
  });

  test.each([
    ["token create", "expires", "90"],
    ["token create", "expires", "1500ms"],
    ["certs issue", "days", "36h"],
  ])("such as %s --%s refuse %s", (command, flag, input) => {
    expect(() => parseFlag(command, flag, input)).toThrow(`--${flag}`);
  });
});

describe("a node's setting", () => {
  const valueOf = (name: "stopWait" | "heartbeatMs" | "tlsPort", text: string): number =>
    new Settings(nodeSettings, { flags: { [name]: text }, environment: {}, file: new Map() }).value(name);

  test.each([
    ["stopWait", "2m", 120],
    ["stopWait", "120", 120],
    ["heartbeatMs", "0.1s", 100],
    ["heartbeatMs", "100", 100],
  ] as const)("%s reads %s as %i", (name, text, value) => {
    expect(valueOf(name, text)).toBe(value);
  });

  test.each([
    ["stopWait", "1500ms"],
    ["stopWait", "2M"],
    ["heartbeatMs", "1m"],
    ["tlsPort", "1s"],
  ] as const)("%s refuses %s", (name, text) => {
    expect(() => valueOf(name, text)).toThrow(`not "${text}"`);
  });
});
