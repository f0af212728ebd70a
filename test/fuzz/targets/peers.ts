/* The decoders of the peer port. */
import { type PeerMessage, readPeerMessages, writePeerMessage } from "../../../src/node/engine/peer-messages.ts";
import {
  FRAME_OVERHEAD_BYTES,
  FrameDecoder,
  type FrameType,
  checksum,
  frameTypes,
  writeFrame,
} from "../../../src/node/io/peer/frames.ts";
import {
  checkGreeting,
  decodeGreeting,
  decodeRefusal,
  encodeGreeting,
  encodeRefusal,
  isRefusal,
} from "../../../src/node/io/peer/handshake.ts";
import type { Greeting } from "../../../src/node/io/peer/options.ts";
import { decodeConfiguration, encodeConfiguration } from "../../../src/core/raft/configuration.ts";
import type { Configuration } from "../../../src/core/raft/types.ts";
import { readU32, writeU32 } from "../../../src/core/kernel/integers.ts";
import { joined } from "../../support/cluster/backup-file.ts";
import { parcel } from "../../support/cache/cache-messages.ts";
import { nodeFactsOf } from "../../support/engine/engine-fakes.ts";
import { peerMessage } from "../../support/peers/peer-messages.ts";
import { messageArbitrary } from "../../support/raft/raft-messages.ts";
import { filler } from "../../support/storage/wal.ts";
import { chunksOf, drawn } from "../inputs.ts";
import { assertSame, encoderOf, roundTrip, type Subject, type Target } from "../target.ts";

const MAX_BODY_BYTES = 4096;
const nodes = new Map([1, 2, 3].map((replica) => [replica, nodeFactsOf(replica)]));
const members = { voters: [1, 2], learners: [3] };
export const configurations: readonly Configuration[] = [
  members,
  { ...members, asOf: 9 },
  { ...members, facts: { nextReplica: 4, nodes } },
  { ...members, facts: { nextReplica: 4, nodes, leaving: [2], revived: [{ group: 1, generation: 1, replica: 2 }] } },
];

const payload = Uint8Array.of(1, 2, 3);
const shardMessages: readonly PeerMessage[] = [
  ...configurations.map((configuration) => ({
    type: "shardReport" as const,
    group: 1,
    term: 2,
    index: 3,
    configuration,
  })),
  { type: "follow", group: 1, ingress: 7 },
  {
    type: "outcomes",
    group: 1,
    ingress: 7,
    outcomes: [payload, undefined].map((result, sequence) => ({ sequence, result })),
  },
  { type: "query", group: 1, id: 2, query: payload },
  ...[payload, undefined].map((answer) => ({ type: "answer" as const, group: 1, id: 2, answer })),
];
const cacheMessages: readonly PeerMessage[] = [
  ...parcel.packets.map((packet) => ({ type: "cache" as const, parcel: { ...parcel, packets: [packet] } })),
  { type: "leaseRequest", request: { id: 1, identity: 2, member: 33, epoch: 4, intent: "staying", hears: [1, 2] } },
  { type: "leaseGrant", grant: { id: 1, member: 33 } },
];

function messages(values: readonly PeerMessage[]): Subject {
  return roundTrip<PeerMessage[]>({
    values: values.map((message) => [message]),
    encode: encoderOf((writer, list) => list.forEach((message) => writePeerMessage(writer, message))),
    decode: readPeerMessages,
    refusals: [],
  });
}

function framed(type: number, body: Uint8Array): Uint8Array {
  const frame = new Uint8Array(FRAME_OVERHEAD_BYTES + body.length);
  writeFrame(frame, type as FrameType, body);
  return frame;
}

/** Repairs each checksum that is zero. A mutation of the checksum itself stays. */
function sealFrames(input: Uint8Array): Uint8Array {
  const stream = input.slice();
  for (let at = 0, end = 0; at + 8 <= stream.length; at = end) {
    end = at + 8 + readU32(stream, at);
    if (end <= stream.length && readU32(stream, at + 4) === 0) writeU32(stream, at + 4, checksum(stream, at + 8, end));
  }
  return stream;
}

function readFrames(chunks: readonly Uint8Array[]): { fault: string | undefined; bytes: Uint8Array } {
  const decoder = new FrameDecoder(MAX_BODY_BYTES);
  const read: Uint8Array[] = [];
  const faults = chunks.map((chunk) => decoder.push(chunk, (type, body) => read.push(framed(type, body)) > 0));
  return { fault: faults.at(-1), bytes: joined(read) };
}

function frames(): Subject {
  const all = Object.values(frameTypes).map((type) => framed(type, filler(8 * (7 - type))).fill(0, 4, 8));
  return {
    samples: [...all, joined(all)],
    run(input) {
      const stream = sealFrames(input);
      const whole = readFrames([stream]);
      assertSame(readFrames(chunksOf(stream)), whole, "the frames depend on the chunk size");
      assertSame(whole.bytes, stream.subarray(0, whole.bytes.length), "the frames changed in a round trip");
      return whole.bytes.length === stream.length;
    },
  };
}

function greetings(): Subject {
  const self = { ...nodeFactsOf(1), clusterId: "orders", replica: 1, incarnation: "1" };
  const targetRecord = { incarnation: "1", positions: [{ group: 1, index: 900, term: 3 }] };
  const greeting = { ...self, nodeId: "node2", replica: 2, targetNodeId: self.nodeId, processId: 5, targetRecord };
  const known = { knownIncarnation: () => "1", liveIncarnation: () => undefined, dialedNodeId: undefined };
  return roundTrip<Greeting>({
    values: [greeting, { ...greeting, clientAddress: undefined, queueStore: "redis" }],
    encode: encodeGreeting,
    decode(input) {
      const read = decodeGreeting(input, self);
      return read === undefined || isRefusal(read) ? undefined : read;
    },
    refusals: [],
    use: (read) => checkGreeting(read, { ...known, self, members: new Map(), settledBelow: 2, overridesLog: false }),
  });
}

function refusals(): Subject {
  const values = [{ code: "wiped_node", sentence: "this node was wiped" }] as const;
  return roundTrip({ values, encode: encodeRefusal, decode: decodeRefusal, refusals: [] });
}

export const peerTargets: readonly Target[] = [
  { name: "peer-frames", weight: 20, open: frames },
  { name: "peer-greetings", weight: 50, open: greetings },
  { name: "peer-refusals", weight: 20, open: refusals },
  {
    name: "peer-messages",
    weight: 200,
    open: async () => messages([...(await drawn(peerMessage, 100)), { type: "ledger", payload }]),
  },
  {
    name: "raft-messages",
    weight: 200,
    open: async () => messages((await drawn(messageArbitrary, 100)).map((message) => ({ type: "raft", message }))),
  },
  { name: "shard-messages", weight: 100, open: () => messages(shardMessages) },
  { name: "cache-messages", weight: 100, open: () => messages(cacheMessages) },
  {
    name: "configurations",
    weight: 50,
    open: () => roundTrip({ values: configurations, encode: encodeConfiguration, decode: decodeConfiguration }),
  },
];
