// Rule M5.
import { expect, test } from "bun:test";
import { PeerProcesses } from "../../../../src/node/io/peer/clones.ts";

const original = 1;
const newcomer = 2;

function admitted(process: number): PeerProcesses {
  const processes = new PeerProcesses();
  expect(processes.judge(process, false)).toBe("same");
  return processes;
}

test("a new process succeeds one whose connections are gone", () => {
  expect(admitted(original).judge(newcomer, false)).toBe("successor");
});

test("after a crash that closed no connection, the new process waits and is then admitted", () => {
  const processes = admitted(original);
  for (let interval = 0; interval < 4; interval++) {
    expect(processes.judge(newcomer, true)).toBe("undecided");
    processes.tick();
  }
  expect(processes.judge(newcomer, false)).toBe("successor");
});

test("a newcomer is a clone once the earlier process has gone on answering", () => {
  const processes = admitted(original);
  processes.judge(newcomer, true);
  for (let interval = 0; interval < 5; interval++) processes.tick();
  expect(processes.judge(newcomer, true)).toBe("clone");
  expect(processes.judge(original, true)).toBe("same");
  expect(processes.judge(3, true)).toBe("undecided");
});
