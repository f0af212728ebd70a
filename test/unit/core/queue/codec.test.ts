import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { InvariantError } from "../../../../src/core/kernel/assert.ts";
import { DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { decodeCommand, encodeCommand, type ShardCommand } from "../../../../src/core/shard/commands.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import { bytesOf, Harness, message, small } from "./harness.ts";
import {
  BOUNDS_COMMANDS,
  CHANGE_FOUND,
  RECEIVE_SQS,
  REPAIR_COMMANDS,
  SET_JOB_BOUND,
  COMMANDS as EARLIER,
  MOVE_COMMANDS,
  plain,
  SQS_COMMANDS,
} from "../../../support/queues/queue-commands.ts";

const COMMANDS = [
  ...EARLIER,
  ...SQS_COMMANDS,
  ...MOVE_COMMANDS,
  ...BOUNDS_COMMANDS,
  ...REPAIR_COMMANDS,
  RECEIVE_SQS,
  SET_JOB_BOUND,
  CHANGE_FOUND,
  {
    type: "changeFoundOnce",
    queue: "q",
    action: "redrive",
    messages: [],
    dead: { fromPlace: 0, toIndex: 9 },
    fingerprint: 7,
    memo: "{}",
  } as const,
  { type: "setClock", wallMs: 1_800_000_000_000 } as const,
];

function encoded(command: ShardCommand): Uint8Array {
  return encodeCommand({ ingress: 5, sequence: 6, floor: 6, idempotencyKey: "k", command });
}

describe("a command", () => {
  test.each(COMMANDS.map((command) => [command.type, command] as const))("%s round-trips", (_type, command) => {
    const decoded = decodeCommand(encoded(command)).command;
    expect(decoded).toEqual(command);
  });

  test.each([
    { type: "publish", queue: "q", wallMs: 1, messages: [] },
    { type: "publish", queue: "", wallMs: 1, messages: [message("x")] },
    { type: "publish", queue: "q", wallMs: 1, messages: [message("x", { priority: 10 })] },
    { type: "publish", queue: "q", wallMs: 1, messages: [message("x", { dedupeId: "" })] },
    { type: "receive", queue: "q", max: 0, waitMs: 0, visibilityMs: undefined, nonce: 0 },
    { type: "receive", queue: "q", max: 1, waitMs: 0, visibilityMs: 1, nonce: 0 },
    { type: "configure", queue: "q", changes: { visibilityMs: 1 } },
    { type: "settle", queue: "q", receipts: [], settlement: { type: "ack" } },
  ] as ShardCommand[])("is not encoded if it is invalid: %j", (command) => {
    expect(() => encoded(command)).toThrow(InvariantError);
  });

  test("is rejected if it is truncated or has trailing bytes", () => {
    for (const command of COMMANDS) {
      const bytes = encoded(command);
      for (let length = 0; length < bytes.length; length++) {
        expect(() => decodeCommand(bytes.subarray(0, length))).toThrow(DecodeError);
      }
      expect(() => decodeCommand(Uint8Array.of(...bytes, 0))).toThrow(DecodeError);
    }
  });

  test("with corrupt bytes is decoded or skipped, and the machine continues (R7)", async () => {
    const damaged = fc.tuple(fc.integer({ min: 0, max: COMMANDS.length - 1 }), fc.nat(), fc.nat(255));
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 80 }), damaged), (drawn) => {
        const bytes = drawn instanceof Uint8Array ? drawn : encoded(COMMANDS[drawn[0]]!);
        if (!(drawn instanceof Uint8Array)) bytes[drawn[1] % bytes.length]! ^= drawn[2];
        // An ingress id that corrupt bytes will not produce.
        const harness = new Harness(limits, 123_456_789_012);
        harness.apply("command", bytes);
        harness.publish("after", "x");
        expect(harness.bodies("after", "ready")).toEqual(["x"]);
      }),
      { numRuns: 2_000 },
    );
  });
});

describe("a snapshot", () => {
  function busy(): Harness {
    const harness = new Harness(small);
    harness.ask({ type: "configure", queue: "q", changes: { maxDeliveries: 1 } });
    harness.publish(
      "q",
      "a",
      message("b", { groupKey: "g", dedupeId: "d" }),
      message("c", { groupKey: "g" }),
      message("d", { delayMs: 99, expiresMs: 500 }),
    );
    for (let i = 0; i < 40; i++) harness.publish("long", `message ${i}`);
    for (const out of harness.receive("long", { max: 3 })!) harness.nack("long", out, 10);
    harness.nack("q", harness.take("q"));
    harness.take("q");
    harness.receive("empty", { waitMs: 9_000 });
    harness.ask({
      type: "setSchedule",
      queue: "q",
      wallMs: 1,
      schedule: { id: "s", cron: "* * * * *", zone: "UTC", missed: "skip", message: plain },
    });
    harness.ask({ type: "pause", queue: "other", paused: true }, "key");
    return harness;
  }

  test("that is damaged either throws DecodeError or yields another valid state", () => {
    const harness = busy();
    const bytes = bytesOf(harness.machine);
    let refused = 0;
    for (let at = 0; at < bytes.length; at++) {
      const copy = Uint8Array.from(bytes);
      copy[at] = (copy[at] ?? 0) ^ (1 << (at % 8));
      const restoration = new ShardMachine(small).restore();
      try {
        restoration.take(copy);
        restoration.finish();
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
        refused += 1;
      }
    }
    // Most undetected damage is in bodies, names and unconstrained numbers. The file's checksum catches that.
    expect(refused).toBeGreaterThan(bytes.length / 4);
    expect(() => {
      const restoration = new ShardMachine(small).restore();
      restoration.take(bytes.subarray(0, bytes.length - 1));
      restoration.finish();
    }).toThrow(DecodeError);
  });

  test("is restored from pieces of any size", () => {
    const harness = busy();
    const bytes = bytesOf(harness.machine);
    const copy = new ShardMachine(small);
    const restoration = copy.restore();
    for (let at = 0; at < bytes.length; at += 7) restoration.take(bytes.subarray(at, at + 7));
    restoration.finish();
    expect(copy.digest()).toBe(harness.machine.digest());
  });

  test("keeps bodies that are larger than a block", () => {
    const harness = new Harness();
    const body = "x".repeat(limits.maxBodyBytes);
    harness.publish("q", body, "small");
    harness.machine = harness.restored();
    expect(harness.bodies("q", "ready")).toEqual([body, "small"]);
  });
});
