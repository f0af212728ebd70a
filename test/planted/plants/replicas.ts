import { FeatureLevels } from "../../../src/node/engine/consensus/feature-levels.ts";
import { Leadership } from "../../../src/core/raft/leadership.ts";
import { diesUnseen, meansDeath, poisoned, skipping, unordered } from "../machines.ts";
import { patch } from "../patch.ts";
import type { Plants } from "../plant.ts";
import { LAST_RELEASE } from "../../../src/cli/commands/sim/flags.ts";

/** Low enough that nearly every run reaches it. */
const POISON_INDEX = 30;

/** Divergence, poison entries and overload (rules R7–R9). */
export const replicaPlants: Plants = {
  "poison-entry": {
    rules: ["R7"],
    breaks: "the state machine throws on an entry after changing its state",
    machine: (machine, { upgraded }) => (upgraded ? machine : poisoned(machine, POISON_INDEX)),
    meansDeath,
    poisonIndex: POISON_INDEX,
    harmless: true,
  },
  "deadly-entry": {
    rules: ["R7"],
    breaks: "an entry kills the applying process before it can record the cause",
    machine: (machine, { upgraded }) => (upgraded ? machine : poisoned(machine, POISON_INDEX)),
    journal: diesUnseen,
    meansDeath,
    poisonIndex: POISON_INDEX,
    harmless: true,
  },
  "order-of-a-map": {
    rules: ["R7"],
    breaks: "replicas expire simultaneous deadlines in different orders",
    check: "R8 equal states have equal hashes",
    classic: "state depends on map order, time or randomness",
    machine: (machine, { node }) => (node === 2 ? unordered(machine) : machine),
  },
  "raises-for-itself": {
    upgradeFrom: LAST_RELEASE,
    rules: ["R7"],
    breaks: "a leader raises the feature level without considering its followers",
    check: "R7 a feature level needs every member's support",
    patches: [
      patch(FeatureLevels.prototype, FeatureLevels.prototype.common, () => {
        return function common() {
          return this.own;
        };
      }),
    ],
  },
  "diverging-replica": {
    rules: ["R8"],
    breaks: "one replica loses the effect of an entry",
    check: "R8 replicas have one state",
    machine: (machine, { node }) => (node === 2 ? skipping(machine, 20) : machine),
    comparesNothing: true,
  },
  "diverging-replicas": {
    rules: ["R8"],
    breaks: "each replica loses the effect of a different entry",
    check: "R8 replicas have one state",
    machine: (machine, { node }) => skipping(machine, 20 + node),
    comparesNothing: true,
  },
  "refuses-keepalives": {
    rules: ["R9"],
    breaks: "an overloaded leader sheds keepalives and releases like other requests",
    check: "R9 keepalives and releases are shed last",
    patches: [
      patch(Leadership.prototype, Leadership.prototype.propose, (original) => {
        return function propose(kind, payload) {
          return original.call(this, kind, payload, false);
        };
      }),
    ],
  },
  "unbounded-proposals": {
    rules: ["R9"],
    breaks: "a leader without a majority accepts unlimited proposals",
    check: "R9 uncommitted bytes are bounded",
    classic: "memory unbounded without a quorum",
    patches: [
      patch(Leadership.prototype, Leadership.prototype.propose, (original) => {
        return function propose(kind, payload, reserved) {
          this["uncommittedBytes"] = 0;
          return original.call(this, kind, payload, reserved);
        };
      }),
    ],
  },
};
