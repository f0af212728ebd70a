import type { Logger } from "../../../../core/kernel/logger.ts";
import type { DiskState } from "../../../engine/disk-report.ts";
import type { EngineEvents } from "../../../engine/engine-host.ts";
import type { SnapshotEvent } from "../../../engine/snapshots/group-snapshots.ts";
import { systemClock } from "../../../io/clocks.ts";
import { unreachable } from "../../../../core/kernel/assert.ts";
import { CONTROL_GROUP, type ReplicaId } from "../../../../core/raft/types.ts";
import type { BaseConfiguration } from "../base/configuration.ts";
import { TurnWarnings } from "./logging.ts";
import { describeHold } from "../../../engine/held-peers.ts";

/**
 * Long engine turns are not logged for this long after the start, because they are normal while the JIT compiler warms
 * up.
 */
const WARM_UP_MS = 10_000;

/** The engine's events that a node only logs. */
export function loggedEvents(
  { electionTimeoutMs }: BaseConfiguration,
  directory: string,
  log: Logger,
  nodeIdOf: (replica: ReplicaId) => string | undefined,
): Omit<EngineEvents, "failed" | "groupStopped" | "leaderChanged"> {
  const warmAtMs = systemClock.monotonicMs() + WARM_UP_MS;
  const warnings = new TurnWarnings(log, () => systemClock.monotonicMs());
  return {
    repaired: (group, index) =>
      log.info({ group, index }, `group ${group} is repaired: its log has every entry that this node acknowledged`),
    peerHeld(peer, level) {
      const name = nodeIdOf(peer) ?? `replica ${peer}`;
      log.error({ peer: name, level }, `this node takes no part, because ${describeHold(name, level)}`);
    },
    snapshotEvent: (group, event) => logSnapshotEvent(log, group, event),
    diskChanged: (state, refusal) => logDisk(log, directory, state, refusal),
    turnTooLong(turn) {
      // Metrics count every turn over budget. Warn only if the turn could cost this node its leadership.
      if (systemClock.monotonicMs() > warmAtMs && turn.durationMs >= electionTimeoutMs / 2) warnings.warn(turn);
    },
    handingOver(group, term, to) {
      const level = group === CONTROL_GROUP ? "info" : "debug";
      log[level]({ group, term }, `handing leadership over to ${nodeIdOf(to) ?? to}`);
    },
  };
}

function logDisk(log: Logger, directory: string, state: DiskState, refusal: Error | undefined): void {
  if (state === "ok") return log.info({ disk: state }, "the disk has space again: writes resume");
  const what = state === "full" ? "only releases and keepalives are written" : "nothing more is written";
  log.warn(
    { disk: state, error: refusal?.message },
    `the disk of ${directory} is full: free some space; until then ${what}`,
  );
}

function logSnapshotEvent(log: Logger, group: number, news: SnapshotEvent): void {
  switch (news.type) {
    case "taken": {
      const { index, totalBytes: bytes } = news.snapshot;
      log.info(
        { group, index, bytes, durationMs: Math.round(news.durationMs), captured: news.isCaptured },
        "snapshot taken",
      );
      return;
    }
    case "installed": {
      const { index, totalBytes: bytes } = news.snapshot;
      log.info({ group, index, bytes }, "installed the leader's snapshot");
      return;
    }
    case "failed": {
      const { reason, message } = news.failure;
      const text = `cannot take a snapshot (${message}): the log grows until one succeeds`;
      const facts = { group, index: news.index, reason };
      if (reason === "noRoom") log.warn(facts, text);
      else log.error(facts, text);
      return;
    }
    case "suspended":
      log.warn(
        { group },
        "this replica gets no entries until its snapshots catch up: give the node a faster disk or more CPU",
      );
      return;
    case "refused":
      log.warn(
        { group, index: news.snapshot.index, error: news.error.message },
        "cannot install the leader's snapshot",
      );
      return;
    default:
      unreachable(news);
  }
}
