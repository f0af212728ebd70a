import { FeatureLevels } from "../../../src/node/engine/consensus/feature-levels.ts";
import { type Members, MembersInForce } from "../../../src/node/engine/consensus/members.ts";
import { Membership } from "../../../src/node/engine/consensus/membership.ts";
import { Configurations, encodeConfiguration, withoutNode } from "../../../src/core/raft/configuration.ts";
import { Leadership } from "../../../src/core/raft/leadership.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { Configuration } from "../../../src/core/raft/types.ts";
import { patch, patchGetter } from "../patch.ts";
import type { Plants } from "../plant.ts";
import { LAST_RELEASE } from "../../../src/cli/commands/sim/flags.ts";

/** Appends a configuration without any safety check. */
function append(leadership: Leadership, configuration: Configuration): "accepted" {
  leadership["appendEntry"]("configuration", encodeConfiguration(configuration));
  leadership["followers"].reconfigure(configuration, leadership["log"].lastIndex);
  leadership.advanceCommit();
  return "accepted";
}

/** Faults in configurations, replica ids and feature levels (rules R5, M1, R7). */
export const configurationPlants: Plants = {
  "two-leave-at-once": {
    rules: ["R5"],
    breaks: "one change removes two voters",
    check: "R5 a change affects one replica",
    patches: [
      patch(Leadership.prototype, Leadership.prototype.proposeConfiguration, (original) => {
        return function proposeConfiguration(configuration) {
          const { index, configuration: before } = this["log"].configurations.current;
          const isBusy = !this.established || this.transferee !== 0 || index > this["log"].commitIndex;
          const [, second, third] = configuration.voters;
          if (
            isBusy ||
            third === undefined ||
            second === undefined ||
            configuration.voters.length >= before.voters.length
          ) {
            return original.call(this, configuration);
          }
          const voters = configuration.voters.filter((voter) => voter !== second);
          const facts = withoutNode(configuration, second);
          return append(this, { voters, learners: configuration.learners, ...(facts !== undefined && { facts }) });
        };
      }),
    ],
  },
  "leads-on": {
    rules: ["R5"],
    breaks: "a leader keeps leading after its removal has committed",
    check: "R5 a leader that was removed steps down",
    patches: [
      patchGetter(Leadership.prototype, "isOver", () => () => false),
      // Skip the leadership transfer that normally precedes a leader's removal.
      patch(Membership.prototype, Membership.prototype["step"], (original) => {
        return function step(work, nowMs) {
          return original.call(this, Object.assign(work, { gaveWay: true }), nowMs);
        };
      }),
    ],
  },
  "elects-by-committed": {
    rules: ["R5"],
    breaks: "a candidate uses the committed configuration instead of the newest",
    check: "R2 a leader has the votes of a majority",
    patches: [
      patchGetter(Raft.prototype, "configuration", () => {
        return function (this: Raft) {
          return this.log.configurations.at(this.log.commitIndex);
        };
      }),
    ],
  },
  "keeps-what-is-truncated": {
    rules: ["R5"],
    breaks: "a truncated configuration stays active until another one replaces it",
    check: "R5 the log's newest configuration is active",
    patches: [
      patch(Configurations.prototype, Configurations.prototype.truncate, () => {
        return function truncate() {};
      }),
      patch(Configurations.prototype, Configurations.prototype.append, () => {
        return function append(index, configuration) {
          this["list"] = this["list"].filter((each) => each.index < index);
          this["list"].push({ index, configuration });
        };
      }),
    ],
  },
  "snapshot-without-members": {
    rules: ["R5"],
    breaks: "a snapshot is installed without its configuration",
    check: "R5 the log's newest configuration is active",
    patches: [
      patch(Configurations.prototype, Configurations.prototype.restart, () => {
        return function restart(index) {
          this["list"] = [{ index, configuration: this.current.configuration }];
        };
      }),
    ],
  },
  "forgets-with-the-log": {
    rules: ["R5"],
    breaks: "compaction reverts to the initial configuration",
    check: "R5 the log's newest configuration is active",
    patches: [
      patch(Configurations.prototype, Configurations.prototype.compactTo, () => {
        return function compactTo(index) {
          const [first] = this["list"];
          const later = this["list"].filter((each) => each.index > index);
          if (first !== undefined) this["list"] = [first, ...later];
        };
      }),
    ],
  },
  "old-ids-for-new-nodes": {
    rules: ["M1"],
    breaks: "a joining node gets the lowest free replica id",
    check: "M1 replica ids are never reused",
    patches: [
      patch(Leadership.prototype, Leadership.prototype.proposeConfiguration, (original) => {
        return function proposeConfiguration(configuration) {
          return original.call(this, withLowestId(this["log"].configurations.current.configuration, configuration));
        };
      }),
    ],
  },
  "tells-members-to-leave": {
    rules: ["M1"],
    breaks: "a node is treated as removed before its removal has committed",
    check: "M1 only removed nodes are told to stop",
    patches: [
      patchGetter<MembersInForce, Members>(MembersInForce.prototype, "current", (original) => {
        return function () {
          const { configuration, replicas, onlyVoter } = original.call(this);
          const { voters, learners, facts } = configuration;
          const kept = new Map([...replicas].filter(([replica]) => [...voters, ...learners].includes(replica)));
          return { configuration, replicas: kept, onlyVoter, settledBelow: facts?.nextReplica ?? 0 };
        };
      }),
    ],
  },
  "raises-without-learners": {
    upgradeFrom: LAST_RELEASE,
    rules: ["R7"],
    breaks: "the feature level rises without considering learners",
    check: "R7 a feature level needs every member's support",
    patches: [
      patch(FeatureLevels.prototype, FeatureLevels.prototype.common, (original) => {
        return function common({ voters }, self) {
          return original.call(this, { voters, learners: [] }, self);
        };
      }),
    ],
  },
  "promotes-outdated-learner": {
    upgradeFrom: LAST_RELEASE,
    rules: ["R7"],
    breaks: "a learner is promoted although it does not support the feature level",
    check: "R7 every voter supports the feature level",
    patches: [
      patch(FeatureLevels.prototype, FeatureLevels.prototype.knows, () => {
        return function knows(peer) {
          return this["peers"].has(peer);
        };
      }),
    ],
  },
};

function withLowestId(before: Configuration, after: Configuration): Configuration {
  const joined = after.learners.find((each) => !before.learners.includes(each) && !before.voters.includes(each));
  const node = joined === undefined ? undefined : after.facts?.nodes.get(joined);
  if (joined === undefined || node === undefined || after.facts === undefined) return after;
  const taken = new Set([...before.voters, ...before.learners]);
  let lowest = 1;
  while (taken.has(lowest)) lowest++;
  const nodes = new Map(after.facts.nodes);
  nodes.delete(joined);
  nodes.set(lowest, node);
  return {
    voters: after.voters,
    learners: after.learners.map((each) => (each === joined ? lowest : each)),
    facts: { nextReplica: after.facts.nextReplica, nodes },
  };
}
