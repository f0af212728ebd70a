import { expect, test } from "bun:test";
import { encodeFeatureLevel } from "../../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import type { AccessChange, AccessToken } from "../../../../../src/core/control/access/table.ts";
import { encodeCommand } from "../../../../../src/core/control/commands.ts";
import { ControlMachine } from "../../../../../src/core/control/control-machine.ts";
import type { ControlCommand, ControlResult } from "../../../../../src/core/control/types.ts";
import { adminToken } from "../../../../../src/node/server/plumbing/access/secret.ts";

function apply(machine: ControlMachine, kind: "command" | "feature", payload: Uint8Array): ControlResult | undefined {
  let result: ControlResult | undefined;
  machine.apply(
    { index: machine.appliedIndex + 1, kind, leaseTimeMs: 0, payload },
    (outcome) => (result = outcome.result),
  );
  return result;
}

function submit(machine: ControlMachine, command: ControlCommand): ControlResult | undefined {
  const sequence = machine.appliedIndex;
  return apply(
    machine,
    "command",
    encodeCommand({ ingress: 1, sequence, floor: sequence, idempotencyKey: undefined, command }),
  );
}

function machineAfter(level: number, ...changes: AccessChange[]): ControlMachine {
  const machine = new ControlMachine();
  apply(machine, "feature", encodeFeatureLevel(level));
  submit(machine, { type: "registerIngress", node: "node1" });
  for (const change of changes) submit(machine, { type: "access", change });
  return machine;
}

function restored(machine: ControlMachine): ControlMachine {
  const copy = new ControlMachine();
  const restoration = copy.restore();
  for (const piece of machine.snapshot()) restoration.take(piece);
  restoration.finish();
  return copy;
}

function tokenOf(number: number): AccessToken {
  return adminToken({ id: String(number).padStart(12, "0"), hash: String(number).padStart(64, "0") }, 1);
}

const token = tokenOf(0);

test("below level 7 a token command is undecodable, and snapshots keep format 1 until there is a token", () => {
  const machines = [
    machineAfter(6, { kind: "create", token }),
    machineAfter(7),
    machineAfter(7, { kind: "create", token }),
  ];
  expect(machines.map((machine) => machine.undecodable)).toEqual([1, 0, 0]);
  expect(machines.map((machine) => Buffer.concat([...machine.snapshot()]).readUInt32LE(8))).toEqual([1, 1, 2]);
});

test("a backup token and the time of a backup need level 10, and survive a snapshot", () => {
  const backupToken = { ...token, role: "backup" } as const;
  const [held, raised] = [9, 10].map((level) => {
    const machine = machineAfter(level, { kind: "create", token: backupToken });
    submit(machine, { type: "recordBackup", takenAtMs: 5, nowMs: 6 });
    return machine;
  });
  expect([held!.undecodable, Buffer.concat([...held!.snapshot()]).readUInt32LE(8)]).toEqual([2, 3]);
  expect(restored(raised!).access.table.tokens).toEqual([backupToken]);
  expect(restored(raised!).lastBackupAtMs).toBe(5);
});

test("an older backup does not lower the time of the last one, unless that came from a wrong clock", () => {
  const machine = machineAfter(10);
  const record = (takenAtMs: number, nowMs: number): number => {
    submit(machine, { type: "recordBackup", takenAtMs, nowMs });
    return machine.lastBackupAtMs;
  };
  expect([record(50, 60), record(40, 70), record(9_000, 9_000), record(80, 90)]).toEqual([50, 50, 9_000, 80]);
});

test("an adopted token does not return after its revocation, a snapshot or a restore", () => {
  const machine = restored(machineAfter(7, { kind: "adopt", token }, { kind: "revoke", id: token.id }));
  machine.access.replaceTokens(tokenOf(1));
  submit(machine, { type: "access", change: { kind: "adopt", token } });
  expect(machine.access.table.tokens).toEqual([tokenOf(1)]);
});

test("each field of a token enters the state hash and the digest", () => {
  const variants: Partial<AccessToken>[] = [
    {},
    { id: tokenOf(1).id },
    { hash: tokenOf(1).hash },
    { label: "b" },
    { role: "reader" },
    { allow: ["locks:a"] },
    { rate: 1 },
    { createdAtMs: 2 },
    { expiresAtMs: 2 },
  ];
  const machines = variants.map((fields) => machineAfter(7, { kind: "create", token: { ...token, ...fields } }));
  expect(new Set(machines.flatMap((machine) => [machine.stateHash(), machine.digest()])).size).toBe(
    2 * variants.length,
  );
});

test("a full table of the largest tokens survives a snapshot, and still adopts an admin token", () => {
  const allow = Array<string>(limits.maxTokenGrants).fill("locks:".padEnd(limits.maxGrantBytes, "x"));
  const creations = Array.from({ length: limits.maxAccessTokens }, (_, i): AccessChange => ({
    kind: "create",
    token: { ...tokenOf(i + 1), allow },
  }));
  const machine = machineAfter(7, ...creations, { kind: "confirm", revision: 5 });
  expect(submit(machine, { type: "access", change: { kind: "create", token } })).toMatchObject({
    limit: "maxAccessTokens",
  });
  expect(submit(machine, { type: "access", change: { kind: "adopt", token } })).toMatchObject({ revision: 1001 });
  const copy = restored(machine);
  expect([copy.access.table, copy.stateHash(), copy.digest()]).toEqual([
    machine.access.table,
    machine.stateHash(),
    machine.digest(),
  ]);
});

test("a restore also voids an access file that its state has never seen, but not a later one", () => {
  const before = machineAfter(7, { kind: "adopt", token });
  before.access.replaceTokens({ ...tokenOf(1), createdAtMs: 100 });
  const machine = restored(before);
  expect(machine.digest()).toEqual(before.digest());
  for (const createdAtMs of [99, 101]) {
    submit(machine, { type: "access", change: { kind: "adopt", token: { ...tokenOf(createdAtMs), createdAtMs } } });
  }
  expect(machine.access.table.tokens.map(({ createdAtMs }) => createdAtMs)).toEqual([100, 101]);
});
