import { expect, test } from "bun:test";
import { encodeFeatureLevel, BASE_LEVEL } from "../../../../../src/core/kernel/feature-level.ts";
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
const backupToken = { ...token, role: "backup" } as const;

function afterBackup(level: number): ControlMachine {
  const machine = machineAfter(level, { kind: "create", token: backupToken });
  submit(machine, { type: "recordBackup", takenAtMs: 5, nowMs: 6 });
  return machine;
}

test("an old log has no token command below level 7, and no backup token or time of a backup below level 10", () => {
  expect([6, 7].map((level) => machineAfter(level, { kind: "create", token }).undecodable)).toEqual([1, 0]);
  expect([9, 10].map((level) => afterBackup(level).undecodable)).toEqual([2, 0]);
});

test("a backup token and the time of a backup survive a snapshot", () => {
  const machine = restored(afterBackup(BASE_LEVEL));
  expect(machine.access.table.tokens).toEqual([backupToken]);
  expect(machine.lastBackupAtMs).toBe(5);
});

test("an older backup does not lower the time of the last one, unless that came from a wrong clock", () => {
  const machine = machineAfter(BASE_LEVEL);
  const record = (takenAtMs: number, nowMs: number): number => {
    submit(machine, { type: "recordBackup", takenAtMs, nowMs });
    return machine.lastBackupAtMs;
  };
  expect([record(50, 60), record(40, 70), record(9_000, 9_000), record(80, 90)]).toEqual([50, 50, 9_000, 80]);
});

test("an adopted token does not return after its revocation, a snapshot or a restore", () => {
  const machine = restored(machineAfter(BASE_LEVEL, { kind: "adopt", token }, { kind: "revoke", id: token.id }));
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
  const machines = variants.map((fields) =>
    machineAfter(BASE_LEVEL, { kind: "create", token: { ...token, ...fields } }),
  );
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
  const machine = machineAfter(BASE_LEVEL, ...creations, { kind: "confirm", revision: 5 });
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
  const before = machineAfter(BASE_LEVEL, { kind: "adopt", token });
  before.access.replaceTokens({ ...tokenOf(1), createdAtMs: 100 });
  const machine = restored(before);
  expect(machine.digest()).toEqual(before.digest());
  for (const createdAtMs of [99, 101]) {
    submit(machine, { type: "access", change: { kind: "adopt", token: { ...tokenOf(createdAtMs), createdAtMs } } });
  }
  expect(machine.access.table.tokens.map(({ createdAtMs }) => createdAtMs)).toEqual([100, 101]);
});
