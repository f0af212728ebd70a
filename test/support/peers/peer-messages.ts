/* A generator for the messages that engines exchange. */
import * as fc from "fast-check";
import { type PeerMessage } from "../../../src/node/engine/peer-messages.ts";
import { standings } from "../../../src/node/engine/health/health-rule.ts";
import { diskStates, reserveStates } from "../../../src/node/engine/disk-report.ts";
import { membershipEnds } from "../../../src/node/engine/consensus/membership-change.ts";
import { transferRefusals } from "../../../src/node/engine/consensus/transfers.ts";
import { stopPhases } from "../../../src/node/engine/stopping/stop-messages.ts";
import { nodeFactsOf } from "../engine/engine-fakes.ts";

const whole = fc.maxSafeNat();
const proposal = fc.record({
  ingress: whole,
  sequence: whole,
  attempt: whole,
  reserved: fc.boolean(),
  payload: fc.uint8Array({ maxLength: 40 }),
});
const consistentSnapshot = { type: fc.constant("consistentSnapshot" as const), snapshotId: whole, group: whole };
export const peerMessage: fc.Arbitrary<PeerMessage> = fc.oneof(
  fc.record({
    type: fc.constant("raft" as const),
    message: fc.record({
      type: fc.constant("heartbeatReply" as const),
      group: whole,
      from: whole,
      to: whole,
      term: whole,
      round: whole,
    }),
  }),
  fc.record({ type: fc.constant("proposals" as const), group: whole, proposals: fc.array(proposal, { maxLength: 8 }) }),
  fc.record({
    type: fc.constant("refused" as const),
    group: whole,
    reason: fc.constantFrom("notLeader" as const, "overloaded" as const, "diskFull" as const),
    ingress: whole,
    attempts: fc.array(fc.record({ sequence: whole, attempt: whole }), { maxLength: 8 }),
  }),
  fc.record({ type: fc.constant("readRequest" as const), group: whole, id: whole }),
  fc.record({ type: fc.constant("readReply" as const), group: whole, id: whole, index: whole }),
  fc.record({ type: fc.constant("transferRequest" as const), group: whole, id: whole, to: whole }),
  fc.record({
    type: fc.constant("transferRefused" as const),
    group: whole,
    id: whole,
    reason: fc.constantFrom(...transferRefusals),
  }),
  fc.record({
    type: fc.constant("membershipRequest" as const),
    group: whole,
    term: whole,
    id: whole,
    triedFrom: whole,
    change: fc.oneof(
      fc.record({ type: fc.constant("remove" as const), replica: whole }),
      fc.record({ type: fc.constant("remove" as const), replica: whole, isLost: fc.constant(true) }),
      fc.record({
        type: fc.constant("replicas" as const),
        count: fc.constantFrom(3, 5, "all" as const),
        isDefault: fc.boolean(),
      }),
      fc.record({ type: fc.constant("acceptLoss" as const), group: whole, generation: whole }),
      fc.constant({ type: "add" as const, node: nodeFactsOf(4) }),
    ),
  }),
  fc.record({
    type: fc.constant("membershipReply" as const),
    group: whole,
    term: whole,
    id: whole,
    end: fc.record({ type: fc.constantFrom(...membershipEnds), replica: whole }),
  }),
  fc.record({
    type: fc.constant("inSync" as const),
    group: whole,
    term: whole,
    inSync: fc.array(whole, { maxLength: 7 }),
  }),
  fc.record({
    type: fc.constant("remnant" as const),
    group: whole,
    term: whole,
    lastIndex: whole,
    lastTerm: whole,
    floor: fc.option(fc.record({ index: whole, term: whole }), { nil: undefined }),
    configuration: fc.constantFrom({ voters: [1, 2], learners: [3] }, { voters: [], learners: [] }),
  }),
  fc.record({
    type: fc.constant("places" as const),
    places: fc.array(fc.constant({ replica: 3, address: { host: "node3.example", port: 9003 } }), { maxLength: 7 }),
  }),
  fc.record({ ...consistentSnapshot, step: fc.constant("pause" as const), pauseMs: whole, keeps: fc.boolean() }),
  fc.record({ ...consistentSnapshot, step: fc.constant("paused" as const), index: whole, term: whole }),
  fc.record({
    ...consistentSnapshot,
    step: fc.constantFrom(...(["resume", "confirmed", "refused", "keep", "drop"] as const)),
  }),
  fc.record({ type: fc.constant("holdings" as const), payload: fc.uint8Array({ maxLength: 40 }) }),
  fc.record({
    type: fc.constant("stop" as const),
    phase: fc.constantFrom(...stopPhases),
    isAnswer: fc.boolean(),
    commitIndexes: fc.array(whole, { maxLength: 9 }),
  }),
  fc.record({ type: fc.constant("features" as const), level: whole }),
  fc.record({ type: fc.constant("memoryShort" as const), holders: fc.string() }),
  fc.record({ type: fc.constant("disk" as const), state: fc.constantFrom(...diskStates), medianSyncUs: whole }),
  fc.record({
    type: fc.constant("disk" as const),
    state: fc.constantFrom(...diskStates),
    medianSyncUs: whole,
    reserve: fc.constantFrom(...reserveStates),
  }),
  fc.record({
    type: fc.constant("health" as const),
    standing: fc.constantFrom(...standings),
    hears: fc.array(whole, { maxLength: 9 }),
    startedAtMs: whole,
    lapses: fc.array(whole),
    unserved: fc.array(fc.string()),
  }),
  fc.record({
    type: fc.constant("progress" as const),
    positions: fc.array(fc.record({ group: whole, index: whole, term: whole })),
  }),
  fc.record({ type: fc.constant("clock" as const), id: whole, wallMs: whole }, { requiredKeys: ["type", "id"] }),
  fc.record({ type: fc.constant("stateHash" as const), group: whole, formula: whole, index: whole, hash: whole }),
  fc.record({ type: fc.constant("pointRequest" as const), group: whole, after: whole }),
  fc.record({ type: fc.constant("writePause" as const), group: whole, pauseMs: whole }),
  fc.record({ type: fc.constant("snapshotLag" as const), group: whole, pauseMs: whole, wantsSuspension: fc.boolean() }),
  fc.record({ type: fc.constant("suspension" as const), group: whole }),
);
