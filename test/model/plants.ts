import { CacheNode } from "../../src/cache/cache-node.ts";
import { Directory } from "../../src/cache/directory.ts";
import { Homes } from "../../src/cache/homes.ts";
import { LineController } from "../../src/cache/line-controller.ts";
import { type LineEvent, type LineState, lineTable, type LineTransition } from "../../src/cache/line-table.ts";
import { CacheContext } from "../../src/cache/cache-context.ts";
import { type Patch, patch, patchGetter } from "../planted/patch.ts";
import type { CacheModelOptions } from "./cache-model.ts";

/** A protocol fault that the model checker must detect in the given configuration. */
export interface ModelPlant {
  readonly rules: readonly string[];
  readonly breaks: string;
  /** The expected prefix of the violation message. */
  readonly promise: string;
  readonly patches?: readonly Patch[];
  readonly options: Partial<CacheModelOptions>;
}

const STALE = "C1 no read gives an older value";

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
      patch(Directory.prototype, Directory.prototype["askOthers"], (original) => {
        return function askOthers(entry) {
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
