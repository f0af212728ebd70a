import { Directory } from "../../../src/cache/directory.ts";
import { Lease } from "../../../src/cache/lease.ts";
import { LineController } from "../../../src/cache/line-controller.ts";
import { Link } from "../../../src/cache/link.ts";
import { CacheHost } from "../../../src/engine/cache/cache-host.ts";
import { RosterKeeper } from "../../../src/engine/cache/roster-keeper.ts";
import { patch } from "../patch.ts";
import type { Plants } from "../plant.ts";

const STALE = "C1 no read returns a stale value";

/** Cache coherence faults (rules C1–C6). `test/model/plants.ts` has more for the model checker. */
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
          const { clock } = this["options"];
          if (this["asked"].has(grant.id)) this["asked"].set(grant.id, [clock.monotonicMs(), clock.wallMs()]);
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
          this["patienceMs"] += 15;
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
      patch(RosterKeeper.prototype, RosterKeeper.prototype.asked, (original) => {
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
};
