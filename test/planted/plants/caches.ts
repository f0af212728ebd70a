import { Directory } from "../../../src/core/cache/directory.ts";
import { Lease } from "../../../src/core/cache/lease.ts";
import { LineController } from "../../../src/core/cache/line-controller.ts";
import { Link } from "../../../src/core/cache/link.ts";
import { TrackingTable } from "../../../src/core/cache/tracking-table.ts";
import { NearCopies } from "../../../src/core/cache/near-copies.ts";
import { CacheHost } from "../../../src/node/engine/cache/cache-host.ts";
import { RosterKeeper } from "../../../src/node/engine/cache/roster-keeper.ts";
import type { SimTrackingMark } from "../../../src/sim/nodes/sim-cache.ts";
import { patch } from "../patch.ts";
import type { Plants } from "../plant.ts";

const STALE = "C1 no read returns a stale value";
const STALE_COPY = "C8 no near cache has a stale copy";

/** Cache coherence faults (rules C1–C8). `test/model/plants.ts` has more for the model checker. */
export const cachePlants: Plants = {
  "fill-over-invalidation": {
    cache: true,
    rules: ["C1"],
    breaks: "cache messages are processed in arrival order, so a fill overwrites a later invalidation",
    check: "a node stops: InvariantError",
    patches: [
      patch(Link.prototype, Link.prototype.receive, () => {
        return function receive({ packets }) {
          return [...packets];
        };
      }),
    ],
  },
  "forgotten-sharer": {
    cache: true,
    rules: ["C1"],
    breaks: "the directory does not record sharers",
    check: STALE,
    patches: [
      patch(Directory.prototype, Directory.prototype["fill"], (original) => {
        return function fill(entry, copy, by) {
          const { holders } = entry;
          original.call(this, entry, copy, by);
          entry.holders = holders;
        };
      }),
    ],
  },
  "lease-from-the-reply": {
    cache: true,
    rules: ["C2"],
    breaks: "a lease is measured from the reply instead of the request",
    check: STALE,
    patches: [
      patch(CacheHost.prototype, CacheHost.prototype["granted"], (original) => {
        return function granted(grant) {
          const { clock } = this["deps"];
          if (this["leaseRequests"].has(grant.id))
            this["leaseRequests"].set(grant.id, [clock.monotonicMs(), clock.wallMs()]);
          original.call(this, grant);
        };
      }),
    ],
  },
  "hasty-exclusion": {
    cache: true,
    rules: ["C2"],
    breaks: "a node is excluded before its lease can have expired",
    check: STALE,
    patches: [
      patch(RosterKeeper.prototype, RosterKeeper.prototype.tick, (original) => {
        return function tick(nowMs) {
          this["runningMs"] += 15;
          original.call(this, nowMs);
        };
      }),
    ],
  },
  "old-leader-grants": {
    cache: true,
    rules: ["C2"],
    breaks: "a leader grants leases without confirming its leadership",
    check: STALE,
    patches: [
      patch(RosterKeeper.prototype, RosterKeeper.prototype.onLeaseRequest, (original) => {
        return function asked(from, request, nowMs) {
          const group = this["group"];
          const { readBarrier } = group;
          group.readBarrier = (_nowMs, done) => done(0);
          original.call(this, from, request, nowMs);
          group.readBarrier = readBarrier;
        };
      }),
    ],
  },
  "cached-clock": {
    cache: true,
    rules: ["C3"],
    breaks: "a lease is checked against the time of the last turn, which may precede a pause",
    check: STALE,
    patches: [
      patch(CacheHost.prototype, CacheHost.prototype.peek, () => {
        return function peek(key) {
          return this.node.peek(key);
        };
      }),
    ],
  },
  "sleeping-clock": {
    cache: true,
    rules: ["C3"],
    breaks: "a lease uses only the monotonic clock, which stops while the machine is suspended",
    check: STALE,
    patches: [
      patch(Lease.prototype, Lease.prototype.isAlive, () => {
        return function isAlive(monotonicMs) {
          return monotonicMs < this["untilMs"];
        };
      }),
    ],
  },
  "moved-without-word": {
    cache: true,
    rules: ["C4"],
    breaks: "holders do not report to a key's new home",
    check: STALE,
    patches: [
      patch(LineController.prototype, LineController.prototype["follow"], () => {
        return function follow(line) {
          line.epoch = this["context"].epoch;
        };
      }),
    ],
  },
  "early-home": {
    cache: true,
    rules: ["C4"],
    breaks: "a new home answers before all members have reported their lines",
    check: "a node stops: InvariantError",
    patches: [
      patch(Directory.prototype, Directory.prototype["isReady"], () => {
        return function isReady() {
          return true;
        };
      }),
    ],
  },
  "dropped-when-full": {
    cache: true,
    rules: ["C4"],
    breaks: "a modified line is evicted without a write-back to its home",
    check: "C4 no value is lost without a reason",
    patches: [
      patch(LineController.prototype, LineController.prototype["evict"], () => {
        return function evict(line) {
          this["remove"](line);
        };
      }),
    ],
  },
  "kept-at-home": {
    cache: true,
    rules: ["C5"],
    breaks: "the home keeps its own copy when another node writes the key",
    check: STALE,
    patches: [
      patch(LineController.prototype, LineController.prototype.receive, (original) => {
        return function receive(message) {
          const { key } = message;
          if (message.type !== "release" || !this["context"].isHome(key)) original.call(this, message);
          else this["context"].tellHome({ type: "released", key, existed: true });
        };
      }),
    ],
  },
  "version-used-twice": {
    cache: true,
    rules: ["C6"],
    breaks: "two owners use the same version prefix",
    check: "C6 versions rise",
    patches: [
      patch(Directory.prototype, Directory.prototype["nextGrant"], () => {
        return function nextGrant() {
          return { epoch: this["context"].epoch, number: 1 };
        };
      }),
    ],
  },
  "write-without-recall": {
    cache: true,
    rules: ["C8"],
    breaks: "a tracked value changes without a recall",
    check: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype.recall, (original) => {
        return function recall(line) {
          if (line.tracked !== undefined && line.changes.length > 0) line.tracked.trackedClients = [];
          return original.call(this, line);
        };
      }),
    ],
  },
  "restart-joins-at-once": {
    cache: true,
    rules: ["C8"],
    breaks: "a restarted node replaces its predecessor while clients still serve its tracked copies",
    check: STALE_COPY,
    patches: [
      patch(RosterKeeper.prototype, RosterKeeper.prototype["departures"], (original) => {
        return function departures(state) {
          for (const { id, node, identity } of this["roster"]().members) {
            const request = state.reports.get(node)?.request;
            if (request?.member === 0 && request.identity > identity) state.grantedMs.set(id, Number.NEGATIVE_INFINITY);
          }
          return original.call(this, state);
        };
      }),
    ],
  },
  "forgets-that-it-lent": {
    cache: true,
    rules: ["C8"],
    breaks: "a node lends without recording it, and its successor ends its membership early",
    check: STALE_COPY,
    patches: [
      patch(CacheHost.prototype, CacheHost.prototype.poll, (original) => {
        return function poll(...inputs) {
          original.apply(this, inputs);
          (this["deps"].trackingMark as SimTrackingMark).isSet = false;
        };
      }),
    ],
  },
  "lease-beyond-the-lender": {
    cache: true,
    rules: ["C8"],
    breaks: "a client's lease outlasts its node's",
    check: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype.answerDue, (original) => {
        return function answerDue() {
          original.call(this, this["leaseMs"]);
        };
      }),
    ],
  },
  "sleeping-client": {
    cache: true,
    rules: ["C8", "C3"],
    breaks: "a client checks only the monotonic clock, which stops while its machine is suspended",
    check: STALE_COPY,
    patches: [
      patch(NearCopies.prototype, NearCopies.prototype.find, (original) => {
        return function find(key, monotonicMs, wallMs) {
          const untilWallMs = this["byKey"].get(key)?.tracker.lease["untilWallMs"] ?? wallMs;
          return original.call(this, key, monotonicMs, Math.min(wallMs, untilWallMs - 1));
        };
      }),
    ],
  },
  "overtaken-loan": {
    cache: true,
    rules: ["C8"],
    breaks: "a client keeps a value whose recall has overtaken it",
    check: STALE_COPY,
    patches: [
      patch(NearCopies.prototype, NearCopies.prototype.fetched, (original) => {
        return function fetched(key, value) {
          const trackedFetch = this["trackedFetches"].get(key);
          if (trackedFetch !== undefined) trackedFetch.isRecalled = false;
          original.call(this, key, value);
        };
      }),
    ],
  },
  "recall-missed-at-rest": {
    cache: true,
    rules: ["C8"],
    breaks: "a node forgets the recalls of a client that has no lease",
    check: STALE_COPY,
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype["endLease"], (original) => {
        return function endLease(trackedClient) {
          original.call(this, trackedClient);
          trackedClient.recalls = [];
        };
      }),
    ],
  },
  "gone-with-loans": {
    cache: true,
    rules: ["C8"],
    breaks: "a stopping node leaves the roster before its recalls have ended",
    check: STALE_COPY,
    patches: [
      patch(CacheHost.prototype, CacheHost.prototype.turn, (original) => {
        return function turn() {
          original.call(this);
          const { lines } = this.node;
          if (this["self"]?.isLeaving === true && lines.entries === lines["trackedLines"].entries)
            this["intent"] = "gone";
        };
      }),
    ],
  },
  "endless-recall": {
    cache: true,
    rules: ["C8"],
    breaks: "a write waits for a dead client beyond its lease",
    check: "liveness",
    patches: [
      patch(TrackingTable.prototype, TrackingTable.prototype.tick, (original) => {
        return function tick() {
          for (const trackedClient of this["active"])
            if (trackedClient.leaseEndMs > 0) trackedClient.leaseEndMs = Number.POSITIVE_INFINITY;
          original.call(this);
        };
      }),
    ],
  },
};
