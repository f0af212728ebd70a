import { CacheNode } from "../../src/core/cache/cache-node.ts";
import { Directory } from "../../src/core/cache/directory.ts";
import { Homes } from "../../src/core/cache/homes.ts";
import { LEASE_MS } from "../../src/core/cache/lease.ts";
import { LineController } from "../../src/core/cache/line-controller.ts";
import { type LineEvent, type LineState, lineTable, type LineTransition } from "../../src/core/cache/line-table.ts";
import { TrackingTable } from "../../src/core/cache/tracking-table.ts";
import { NearCopies } from "../../src/core/cache/near-copies.ts";
import { CacheContext } from "../../src/core/cache/cache-context.ts";
import { type Patch, patch, patchGetter } from "../planted/patch.ts";
import type { NearModelOptions } from "./near-model.ts";

/** A protocol fault that the model checker must detect in the given configuration. */
export interface ModelPlant {
  readonly rules: readonly string[];
  readonly breaks: string;
  /** The expected prefix of the violation message. */
  readonly promise: string;
  readonly patches?: readonly Patch[];
  readonly options: Partial<NearModelOptions>;
}

const STALE = "C1 no read gives an older value";
const STALE_COPY = "C8 no client serves an older value";
const alone = { nodes: 1, clients: [[1]] };
const two = { nodes: 2, clients: [[1]] };

export const modelPlants: Readonly<Record<string, ModelPlant>> = {
  "value-overtakes": {
    rules: ["C1"],
    breaks: "messages between two nodes are reordered, so a fill arrives after its invalidation",
    promise: STALE,
    options: { writes: 2, reads: 1, isOrdered: false },
  },
  "keeps-what-was-taken": {
    rules: ["C1"],
    breaks: "a node acknowledges an invalidation but keeps serving the value",
    promise: STALE,
    patches: [row("S", "release", { next: "S", does: ["letGo"] })],
    options: { writes: 2, reads: 1 },
  },
  "forgets-a-sharer": {
    rules: ["C1"],
    breaks: "the directory does not record a new sharer",
    promise: STALE,
    patches: [
      patch(Directory.prototype, Directory.prototype["fill"], (original) => {
        return function fill(entry, copy, by) {
          const { holders } = entry;
          original.call(this, entry, copy, by);
          entry.holders = holders;
        };
      }),
    ],
    options: { writes: 2, reads: 1 },
  },
  "keeps-a-copy-of-what-is-owned": {
    rules: ["C5"],
    breaks: "the home keeps its own copy when another node writes",
    promise: STALE,
    patches: [
      patch(LineController.prototype, LineController.prototype.receive, (original) => {
        return function receive(message) {
          const { key } = message;
          if (message.type !== "release" || !this["context"].isHome(key)) original.call(this, message);
          else this["context"].tellHome({ type: "released", key, existed: true });
        };
      }),
    ],
    options: { writes: 2, reads: 1 },
  },
  "moves-without-word": {
    rules: ["C4"],
    breaks: "holders do not register with a key's new home",
    promise: STALE,
    patches: [
      patch(LineController.prototype, LineController.prototype["follow"], () => {
        return function follow(line) {
          line.epoch = this["context"].epoch;
        };
      }),
    ],
    options: { members: 2, keys: ["c"], writes: 2, joins: 1 },
  },
  "serves-too-early": {
    rules: ["C4"],
    breaks: "a new home serves a key before all members have registered",
    promise: STALE,
    patches: [
      patch(Directory.prototype, Directory.prototype["isReady"], () => {
        return function isReady() {
          return true;
        };
      }),
    ],
    options: { members: 2, keys: ["c"], writes: 2, joins: 1 },
  },
  "believes-old-homes": {
    rules: ["C4"],
    breaks: "nodes accept messages from an epoch in which the key had another home",
    promise: STALE,
    patches: [
      patch(Homes.prototype, Homes.prototype.isUnmoved, () => {
        return function isUnmoved() {
          return true;
        };
      }),
    ],
    options: { members: 2, keys: ["c"], writes: 2, joins: 1 },
  },
  "keeps-lines-when-excluded": {
    rules: ["C4"],
    breaks: "an excluded node rejoins with its old lines",
    promise: STALE,
    patches: [
      patch(CacheNode.prototype, CacheNode.prototype.leave, () => {
        return function leave() {
          this["unsettled"] = undefined;
          this["context"].leave();
          this["directory"].clear();
        };
      }),
    ],
    options: { nodes: 2, writes: 2, lapses: 1, joins: 1 },
  },
  "reads-without-lease": {
    rules: ["C2", "C3"],
    breaks: "a node serves clients after its lease has expired",
    promise: "C6 versions rise",
    patches: [
      patchGetter(CacheContext.prototype, "isServing", () => {
        return function isServing() {
          return this.epoch > 0;
        };
      }),
    ],
    options: { writes: 2, reads: 1, lapses: 1 },
  },
  "uses-versions-twice": {
    rules: ["C6"],
    breaks: "two owners get the same grant number",
    promise: "C6 versions rise",
    patches: [
      patch(Directory.prototype, Directory.prototype["nextGrant"], () => {
        return function nextGrant() {
          return { epoch: this["context"].epoch, number: 1 };
        };
      }),
    ],
    options: { writes: 2 },
  },
  "forgets-the-condition": {
    rules: ["C6"],
    breaks: "holders invalidate without checking the write's condition",
    promise: "C6 a version is replaced once",
    patches: [
      patch(Directory.prototype, Directory.prototype["invalidateOthers"], (original) => {
        return function invalidateOthers(entry) {
          const { transaction } = entry;
          if (transaction?.message.type === "own") {
            const message = { ...transaction.message, condition: undefined };
            entry.transaction = { ...transaction, message };
          }
          original.call(this, entry);
        };
      }),
    ],
    options: { writes: 1, swaps: 2 },
  },
  "drops-what-was-changed": {
    rules: ["C4"],
    breaks: "a modified value is evicted without a write-back",
    promise: "C4 no value is lost without a crash",
    patches: [
      patch(LineController.prototype, LineController.prototype["evict"], () => {
        return function evict(line) {
          this["remove"](line);
        };
      }),
    ],
    options: { writes: 1, evictions: 1 },
  },
  "waits-for-the-dead": {
    rules: ["C2"],
    breaks: "a write keeps waiting for an excluded node",
    promise: "a cached key must have a holder",
    patches: [
      patch(Directory.prototype, Directory.prototype["removeDepartedHolders"], () => {
        return function removeDepartedHolders() {};
      }),
    ],
    options: { writes: 2, reads: 1, lapses: 1 },
  },
  "writes-without-recall": {
    rules: ["C8"],
    breaks: "an owner changes a lent value at once",
    promise: STALE_COPY,
    patches: [
      patch(LineController.prototype, LineController.prototype["apply"], (original) => {
        return function apply(line, change) {
          this.lines.setTracked(line, undefined);
          return original.call(this, line, change);
        };
      }),
    ],
    options: { ...alone, writes: 1 },
  },
  "releases-without-recall": {
    rules: ["C8"],
    breaks: "a node acknowledges an invalidation while a client has a copy",
    promise: STALE_COPY,
    patches: [
      patch(LineController.prototype, LineController.prototype.receive, (original) => {
        return function receive(message) {
          const line = this.lines.get(message.key);
          if (message.type === "release" && line?.tracked !== undefined) this.lines.setTracked(line, undefined);
          original.call(this, message);
        };
      }),
    ],
    options: { ...two, writes: 1 },
  },
  "evicts-without-recall": {
    rules: ["C8"],
    breaks: "a node evicts a lent line and forgets its borrowers",
    promise: STALE_COPY,
    patches: [
      patch(LineController.prototype, LineController.prototype.giveUp, (original) => {
        return function giveUp(key) {
          const line = this.lines.get(key);
          if (line?.tracked?.awaited === 0) this.lines.setTracked(line, undefined);
          return original.call(this, key);
        };
      }),
    ],
    options: { ...two, writes: 1, evictions: 1 },
  },
  "grants-without-recalls": {
    rules: ["C8"],
    breaks: "a node does not list the keys that it recalled while the client rested",
    promise: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype["answer"], (original) => {
        return function answer(trackedClient, ownLeaseMs) {
          trackedClient.recalls = trackedClient.recalls.filter(({ isOpen }) => isOpen);
          original.call(this, trackedClient, ownLeaseMs);
        };
      }),
    ],
    options: { ...alone, writes: 1, rests: 1, polls: 1 },
  },
  "keeps-an-overtaken-loan": {
    rules: ["C8"],
    breaks: "a client keeps a value although its recall arrived first",
    promise: STALE_COPY,
    patches: [
      patch(NearCopies.prototype, NearCopies.prototype.fetched, (original) => {
        return function fetched(key, value) {
          this["trackedFetches"].get(key)!.isRecalled = false;
          original.call(this, key, value);
        };
      }),
    ],
    options: { ...alone, writes: 1, polls: 2, trackedFetches: 1 },
  },
  "lends-what-has-changed": {
    rules: ["C8"],
    breaks: "a node lends a value that was replaced after the handler read it",
    promise: STALE_COPY,
    patches: [
      patch(LineController.prototype, LineController.prototype.track, (original) => {
        return function track(key, version, trackedClient, ttlMs) {
          return original.call(this, key, this.lines.get(key)?.copy?.version ?? version, trackedClient, ttlMs);
        };
      }),
    ],
    options: { ...alone, writes: 2, polls: 2, trackedFetches: 1 },
  },
  "believes-a-delayed-rest": {
    rules: ["C8"],
    breaks: "a delayed `resting` poll ends the lease that a later poll has won",
    promise: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype.poll, (original) => {
        return function poll(id, request, newId) {
          original.call(this, id, { ...request, round: Number.MAX_VALUE }, newId);
          for (const trackedClient of this["trackedClients"].values()) trackedClient.round = 0;
        };
      }),
    ],
    options: { ...alone, writes: 1, rests: 1, polls: 1, waits: 1 },
  },
  "believes-a-delayed-lease": {
    rules: ["C8"],
    breaks: "a client that rests accepts a lease from the reply to an earlier poll",
    promise: STALE_COPY,
    patches: [
      patch(NearCopies.prototype, NearCopies.prototype.polled, (original) => {
        return function polled(tracker, poll, sentAt, reply) {
          original.call(this, tracker, { ...poll, round: tracker.round }, sentAt, reply);
        };
      }),
    ],
    options: { ...alone, writes: 1, rests: 2, polls: 1 },
  },
  "trusts-the-ttl-too-soon": {
    rules: ["C8"],
    breaks: "a node takes a copy for expired while its client still serves it",
    promise: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype["extend"], (original) => {
        return function extend(line) {
          original.call(this, line, 0);
        };
      }),
    ],
    options: { ...alone, writes: 1, ttlMs: LEASE_MS },
  },
  "heeds-the-first-client": {
    rules: ["C8"],
    breaks: "a write waits for only one of two borrowers",
    promise: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype.recall, (original) => {
        return function recall(line) {
          line.tracked?.trackedClients.splice(1);
          return original.call(this, line);
        };
      }),
    ],
    options: { ...alone, clients: [[1], [1]], writes: 1, polls: 2 },
  },
  "outlasts-its-node": {
    rules: ["C8"],
    breaks: "a client's lease ends after that of its node",
    promise: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype.answerDue, (original) => {
        return function answerDue() {
          original.call(this, LEASE_MS);
        };
      }),
    ],
    options: { ...two, writes: 1, lapses: 1, polls: 1, waits: 2 },
  },
  "leaves-without-recall": {
    rules: ["C8"],
    breaks: "a node that shuts down leaves the roster while a client has a copy",
    promise: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype.recallOldest, () => {
        return function recallOldest() {
          const line = this["lines"].oldestTracked;
          if (line?.tracked?.awaited === 0) this["lines"].setTracked(line, undefined);
          return false;
        };
      }),
    ],
    options: { ...two, writes: 1, shutdowns: 1 },
  },
  "rejoins-at-once": {
    rules: ["C8"],
    breaks: "a restarted node joins while clients serve what its predecessor lent",
    promise: STALE_COPY,
    options: { ...two, writes: 1, crashes: 1, joins: 1, joinsAtOnce: true },
  },
  "keeps-the-predecessors-loans": {
    rules: ["C8"],
    breaks: "a client serves its old copies under a lease from the restarted node",
    promise: STALE_COPY,
    patches: [
      patch(NearCopies.prototype, NearCopies.prototype.polled, (original) => {
        return function polled(tracker, poll, sentAt, reply) {
          tracker.clientId = reply.clientId;
          original.call(this, tracker, poll, sentAt, reply);
        };
      }),
    ],
    options: { ...alone, writes: 1, crashes: 1, joins: 1, polls: 1, waits: 1 },
  },
  "forgets-a-refresh": {
    rules: ["C8"],
    breaks: "a node sends a near cache the new value without recording the copy",
    promise: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype["refresh"], (original) => {
        return function refresh(trackedClient) {
          const refreshed = original.call(this, trackedClient);
          for (const { key } of refreshed) this["lines"].setTracked(this["lines"].get(key)!, undefined);
          return refreshed;
        };
      }),
    ],
    options: { ...alone, writes: 2, hits: 1, polls: 2, waits: 1, leaseSteps: 2 },
  },
  "waits-for-a-dead-client": {
    rules: ["C8"],
    breaks: "a recall stays open after the client's lease has ended",
    promise: "no deadlock",
    patches: [patch(TrackingTable.prototype, TrackingTable.prototype["endLease"], () => function endLease() {})],
    options: { ...alone, writes: 1 },
  },
  "forgets-the-release": {
    rules: ["C8"],
    breaks: "a node never answers an invalidation that waited for a recall",
    promise: "no deadlock",
    patches: [
      patch(LineController.prototype, LineController.prototype.returned, (original) => {
        return function returned(line) {
          line.postponed = undefined;
          original.call(this, line);
        };
      }),
    ],
    options: { ...two, writes: 1 },
  },
};

/** Replaces one transition of the line table. */
function row(state: LineState, event: LineEvent, transition: LineTransition): Patch {
  const transitions = lineTable[state] as Record<string, LineTransition | undefined>;
  return {
    apply() {
      const before = transitions[event];
      transitions[event] = transition;
      return () => {
        transitions[event] = before;
      };
    },
  };
}
