import { ApiError } from "../../../../api/errors.ts";
import type { GroupStop } from "../../../engine/consensus/group-stop.ts";
import { unreachable } from "../../../../core/kernel/assert.ts";

/** Describes a group that no longer applies entries or serves requests on this node. */
export interface StoppedGroup {
  readonly group: number;
  readonly reason: GroupStop["reason"];
  /** The entry at which it stopped. */
  readonly index: number;
  /** What happened and what to do next. */
  readonly message: string;
}

/**
 * @param suspectsFile the file that counts the crashes caused by a log entry. An operator deletes it to let the same
 *   version try that entry again
 */
export function stoppedGroup(group: number, stop: GroupStop, suspectsFile: string): StoppedGroup {
  const { reason, index } = stop;
  return { group, reason, index, message: sentences(group, stop, suspectsFile) };
}

/** A definite error: the request was not started. */
export function stoppedError({ group, reason, index }: StoppedGroup): ApiError {
  const message = `Group ${group} has stopped on this node at entry ${index} (${reason}): try another node.`;
  return new ApiError("group_stopped", { message, details: { group, index, reason } });
}

function sentences(group: number, stop: GroupStop, suspectsFile: string): string {
  const at = `entry ${stop.index} of group ${group}`;
  const consequence = "the node still votes and stores entries, but serves no requests";
  switch (stop.reason) {
    case "poisoned": {
      const why = stop.error === undefined ? "" : ` (${stop.error})`;
      return (
        `${at} has crashed this version ${stop.deaths} times${why}: ${consequence}. ` +
        `Start another version; to let this one try again, stop it and remove ${suspectsFile}.`
      );
    }
    case "unreadable":
      return (
        `this version cannot decode ${at}, which an earlier release wrote: ${consequence}. ` +
        "Restore a backup of that release, and report this as a bug."
      );
    case "diverged":
      return (
        `at ${at} the state of this node (${hex(stop.own)}) differs from the majority's (${hex(stop.majority)}): ${consequence}. ` +
        "Restart it with the version that the other nodes run, to rebuild its state from its log. " +
        "If it stops again, move its data directory to another machine: this one's memory may be faulty."
      );
    case "split":
      return (
        `at ${at} no majority of the nodes has the same state (${stop.hashes.map(hex).join(", ")}): no node serves the group. ` +
        "Copy every data directory, then restart all nodes with the same version to rebuild their states from their logs."
      );
    case "outdated":
      return (
        `after ${at} the cluster is at feature level ${stop.level}, but this version supports levels up to ` +
        `${stop.supported}: ${consequence}. Start the version that the other nodes run.`
      );
    default:
      return unreachable(stop);
  }
}

function hex(hash: number): string {
  return hash.toString(16).padStart(14, "0");
}
