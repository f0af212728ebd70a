import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  checkGreeting,
  decodeGreeting,
  decodeRefusal,
  encodeGreeting,
  encodeRefusal,
  type Expectation,
} from "../../../../src/node/io/peer/handshake.ts";
import type { Greeting } from "../../../../src/node/io/peer/options.ts";
import { greetingOf } from "../../../support/peers/peer-nodes.ts";

const self = greetingOf({ nodeId: "node1", replica: 1, incarnation: "incarnation-1" });
const member = (replica: number) => ({ nodeId: `node${replica}`, replica, address: { host: "h", port: 1 } });

function expectation(changes: Partial<Expectation> = {}): Expectation {
  return {
    self,
    members: new Map([
      [2, member(2)],
      [3, member(3)],
    ]),
    settledBelow: 6,
    dialedNodeId: undefined,
    overridesLog: false,
    knownIncarnation: () => undefined,
    liveIncarnation: () => undefined,
    ...changes,
  };
}

function codeOf(changes: Partial<Greeting>, against: Partial<Expectation> = {}): string | undefined {
  return checkGreeting(greetingOf(changes), expectation(against))?.code;
}

describe("a peer's greeting", () => {
  test("round-trips", () => {
    const clientAddress = { host: "::1", port: 8002 };
    const greeting = greetingOf({
      nodeId: "knoten-ü",
      incarnation: "9007199254740991",
      sqsKey: "0123456789abcdef",
      settingDigests: "push-to=0123",
      clientAddress,
    });
    expect(decodeGreeting(encodeGreeting(greeting), self)).toEqual(greeting);
  });

  test("with another protocol version is refused regardless of its content", () => {
    const bytes = encodeGreeting(greetingOf());
    for (const [version, code] of [
      [3, "newer_protocol"],
      [0xffffffff, "newer_protocol"],
      [0, "unknown_protocol"],
    ] as const) {
      const other = bytes.slice(0, 20);
      new DataView(other.buffer).setUint32(4, version, true);
      expect(decodeGreeting(other, self)).toMatchObject({ code });
    }
  });

  test("of release 0.7.0 has no Redis instance", () => {
    expect(decodeGreeting(encodeGreeting(greetingOf()).slice(0, -1), self)).toEqual(greetingOf());
  });

  test("may have unknown trailing fields", () => {
    const targetRecord = { incarnation: "7", positions: [{ group: 1, index: 900, term: 3 }] };
    const greeting = { ...greetingOf(), processId: 5, targetRecord };
    expect(decodeGreeting(Uint8Array.of(...encodeGreeting(greeting), 1, 2, 3), self)).toEqual(greeting);
  });

  test("is malformed if it is truncated or has the wrong magic", () => {
    const bytes = encodeGreeting(greetingOf());
    expect(decodeGreeting(bytes.slice(0, -3), self)).toBeUndefined();
    expect(decodeGreeting(bytes.slice(1), self)).toBeUndefined();
    expect(decodeGreeting(new Uint8Array(0), self)).toBeUndefined();
  });

  test("from a member is accepted on first and later contacts", () => {
    expect(codeOf({})).toBeUndefined();
    expect(
      codeOf({}, { knownIncarnation: () => "incarnation-2", liveIncarnation: () => "incarnation-2" }),
    ).toBeUndefined();
    expect(codeOf({}, { dialedNodeId: "node2" })).toBeUndefined();
  });

  const known = { knownIncarnation: (): string => "incarnation-2" };
  const living = { ...known, liveIncarnation: (): string => "incarnation-2" };
  const cases: [string, Partial<Greeting>, Partial<Expectation>][] = [
    ["wrong_cluster", { clusterId: "another" }, {}],
    ["wrong_target", { targetNodeId: "node3" }, {}],
    ["wrong_target", { nodeId: "node2" }, { dialedNodeId: "node3" }],
    ["unknown_node", { nodeId: "node9" }, {}],
    ["unknown_node", { nodeId: "node6", replica: 6 }, {}],
    ["removed_node", { nodeId: "node5", replica: 5 }, {}],
    ["removed_node", { nodeId: "node2", replica: 4 }, {}],
    ["unknown_node", { replica: 3 }, {}],
    ["duplicate_node", { nodeId: "node1", incarnation: "another" }, {}],
    ["duplicate_node", { nodeId: "node1", incarnation: "another", targetNodeId: "node2" }, {}],
    ["duplicate_node", { incarnation: "a second process" }, living],
    ["wiped_node", { incarnation: "another" }, known],
  ];
  test.each(cases)("is refused with %s for %j", (code, greeting, against) => {
    expect(codeOf(greeting, against)).toBe(code);
  });

  test("from this process itself is a wrong target, not a duplicate", () => {
    expect(codeOf({ nodeId: "node1", incarnation: "incarnation-1", targetNodeId: "node2" })).toBe("wrong_target");
  });

  test("from a wiped node is refused with instructions", () => {
    const refusal = checkGreeting(greetingOf({ incarnation: "new" }), expectation({ knownIncarnation: () => "old" }));
    expect(refusal?.sentence).toContain("this node was wiped: run `mufakat cluster replace node2`");
  });
});

describe("a refusal", () => {
  test("round-trips", () => {
    const refusal = { code: "unknown_node", sentence: "node9 is not a member" } as const;
    expect(decodeRefusal(encodeRefusal(refusal))).toEqual(refusal);
  });

  test("with an unknown code maps to unknown_protocol and keeps its message", () => {
    const bytes = encodeRefusal({ code: "from_the_future" as "unknown_node", sentence: "why" });
    expect(decodeRefusal(bytes)).toEqual({ code: "unknown_protocol", sentence: "why" });
  });

  test("is truncated and stripped of control characters", () => {
    const bytes = encodeRefusal({ code: "unknown_node", sentence: `\u001b[2J\nhello${"x".repeat(2000)}` });
    const sentence = decodeRefusal(bytes)?.sentence ?? "";
    expect(sentence.startsWith("?[2J?hello")).toBe(true);
    expect(sentence).toHaveLength(300);
  });
});

test("handshake decoders never throw on random input", async () => {
  const bytes = encodeGreeting(greetingOf());
  const damaged = fc.tuple(fc.nat(bytes.length - 1), fc.nat(255)).map(([at, value]) => bytes.with(at, value));
  const property = fc.property(fc.oneof(fc.uint8Array({ maxLength: 80 }), damaged), (input) => {
    decodeGreeting(input, self);
    decodeRefusal(input);
  });
  await fc.assert(property, { numRuns: 1000 });
});
