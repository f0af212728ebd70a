import type { DiskState } from "../../engine/disk-report.ts";
import type { EngineEvents } from "../../engine/engine-host.ts";
import { systemClock } from "../../io/clocks.ts";
import type { ReplicaId } from "../../raft/types.ts";
import { CONTROL_GROUP } from "../cluster/group-kinds.ts";
import type { NodeConfiguration } from "../configuration.ts";
import type { Logger } from "../running-node.ts";
import { logRepairEnd } from "../startup/open-node-log.ts";
import { logSnapshotEvent } from "../startup/open-snapshots.ts";
import { TurnWarnings } from "./logging.ts";

/** Long turns are normal while the JIT compiler warms up. */
const WARM_UP_MS = 10_000;

/** The engine's events that a node only logs. */
export function loggedEvents(
  { electionTimeoutMs }: NodeConfiguration,
  directory: string,
  log: Logger,
  nodeIdOf: (replica: ReplicaId) => string | undefined,
): Omit<EngineEvents, "failed" | "groupStopped" | "leaderChanged"> {
  const warmAtMs = systemClock.monotonicMs() + WARM_UP_MS;
  const warnings = new TurnWarnings(log, () => systemClock.monotonicMs());
  return {
    repaired: (group, index) => logRepairEnd(log, group, index),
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
