import { describe, expect, test } from "bun:test";
import { EventEmitter } from "node:events";
import { isOfNpm, parentOfShell, ProcessSignals, type SignalSource } from "../../../src/cli/support/process-signals.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";

class FakeProcess extends EventEmitter implements SignalSource {
  ppid = 100;

  constructor(readonly env: Record<string, string>) {
    super();
  }
}

describe("running in the foreground of an npm script", () => {
  test.each([
    ["bun src/main.ts up --nodes 3", true],
    ["mufakat up", true],
    ["mufakat", true],
    ["node_modules/.bin/mufakat serve && echo done", true],
    ['concurrently "mufakat up" vite', true],
    ["mufakat up > log 2>&1", true],
    ["mufakat up & vite", false],
    ["mufakat up --json &", false],
    ["./start-mufakat.sh", false],
    ["node server.js", false],
  ])("is decided from the script %p", (script, expected) => {
    expect(isOfNpm({ npm_lifecycle_script: script })).toBe(expected);
  });

  test("is false outside npm", () => expect(isOfNpm({})).toBe(false));
});

describe("signals of the process", () => {
  test("reach the listener until it unsubscribes", () => {
    const source = new FakeProcess({});
    const signals = new ProcessSignals(source);
    const heard: string[] = [];
    const end = signals.subscribe((signal) => heard.push(signal));
    expect(signals.isStopRequested).toBe(false);
    source.emit("SIGTERM", "SIGTERM");
    end();
    source.emit("SIGTERM", "SIGTERM");
    expect([heard, signals.isStopRequested, source.eventNames()]).toEqual([["SIGTERM"], true, []]);
  });

  test("include one SIGTERM when npm's shell exits, unless a real signal came first", async () => {
    const source = new FakeProcess({ npm_lifecycle_script: "mufakat up" });
    const [orphan, told] = [new ProcessSignals(source), new ProcessSignals(source)];
    const heard: string[] = [];
    const ends = [orphan.subscribe((signal) => heard.push(signal)), told.subscribe(() => heard.push("again"))];
    source.emit("SIGINT", "SIGINT");
    heard.length = 0;
    const late = new ProcessSignals(source);
    ends.push(late.subscribe((signal) => heard.push(signal)));
    source.ppid = 1;
    await eventually(() => heard.length > 0, { what: "a signal" });
    expect([heard, late.isStopRequested]).toEqual([["SIGTERM"], true]);
    for (const end of ends) end();
  });

  test("include SIGTERM when npm exits and its shell survives", async () => {
    const source = new FakeProcess({ npm_lifecycle_script: "mufakat up" });
    let npm = 50;
    const signals = new ProcessSignals(source, () => npm);
    const heard: string[] = [];
    const end = signals.subscribe((signal) => heard.push(signal));
    npm = 1;
    await eventually(() => heard.length > 0, { what: "a signal" });
    end();
    expect(heard).toEqual(["SIGTERM"]);
  });

  test.if(has("linux"))("look up the parent only for a shell", async () => {
    const shell = Bun.spawn(["sh", "-c", "read line; true"], { stdin: "pipe" });
    try {
      await eventually(() => parentOfShell(shell.pid) !== undefined, { what: "the shell" });
      expect([parentOfShell(shell.pid), parentOfShell(process.pid)]).toEqual([process.pid, undefined]);
    } finally {
      shell.kill();
    }
  });
});
