/** Tests rule M1 for an initial member with a new data directory. */
import { expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { FirstContact } from "../../../../src/node/server/assembly/startup/first-contact.ts";

const NODE = { nodeId: "peer", incarnation: 7, peerAddress: { host: "h", port: 1 }, clientAddress: undefined };

/** An initial member that peer 2 has accepted, and that has not heard from peer 3. */
function begun(): { contact: FirstContact; events: string[] } {
  const events: string[] = [];
  const contact = new FirstContact({
    initialMembers: [2, 3],
    persist: () => events.push("persisted") > 0,
    engine: {
      onFrame: (_peer, frame) => events.push(`frame ${frame[0]}`) > 0,
      onConnected: (peer) => void events.push(`connected ${peer}`),
      onDisconnected: (peer) => void events.push(`lost ${peer}`),
    },
  });
  contact.onConnected(2, NODE);
  const reused = Uint8Array.of(1);
  contact.onFrame(2, reused);
  reused.fill(0);
  return { contact, events };
}

test("frames wait until the last initial member has accepted the node and the incarnations are durable", () => {
  const { contact, events } = begun();
  expect(events).toEqual([]);
  contact.onConnected(3, NODE);
  expect(events).toEqual(["persisted", "connected 2", "connected 3", "frame 1"]);
});

test("the missing initial members are those that have not accepted the node", () => {
  expect(begun().contact.missing).toEqual([3]);
});

test("no frame passes after a refusal", () => {
  const { contact, events } = begun();
  contact.onRefused();
  contact.onConnected(3, NODE);
  expect(events).toEqual([]);
});

test("the held frames are bounded", () => {
  const { contact, events } = begun();
  expect(contact.onFrame(2, new Uint8Array(limits.maxFrameBytes))).toBe(false);
  contact.onConnected(3, NODE);
  expect(events).toEqual(["persisted", "connected 2", "connected 3"]);
});
