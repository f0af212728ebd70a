/** The faults of the cluster itself, as its nodes report them. */
import { bytes, duration } from "../format.ts";
import type { Member, View } from "./live.ts";
import type { Figures } from "./rates.ts";

export interface Fault {
  /** A node's id, or `cluster`. */
  readonly subject: string;
  readonly text: string;
}

export function faultsOf({ members, groups }: Pick<View, "members" | "groups">): Fault[] {
  const leaderless = groups
    .filter(({ leader }) => leader === null)
    .map(({ group }) => (group === 0 ? "the control group" : `shard ${group}`));
  const notices = members.flatMap(({ feed }) => feed?.figures?.cluster.peer_notices ?? []);
  const ofMembers = members.flatMap((member) => {
    // Several peers may report the same notice with different wording, so keep one for each reason.
    const noticed = new Map(
      notices.filter((each) => each.node_id === member.id).map((each) => [each.reason, each.message]),
    );
    return [...memberFaults(member, members), ...noticed.values()].map((text) => ({
      subject: member.id,
      text: text.endsWith(".") ? text : `${text}.`,
    }));
  });
  if (leaderless.length === 0) return ofMembers;
  return [...ofMembers, { subject: "cluster", text: `No leader in ${leaderless.join(", ")}.` }];
}

function* memberFaults({ id, state, facts, feed }: Member, all: readonly Member[]): Iterable<string> {
  const missingBytes = feed?.figures?.cluster.disk_missing_bytes;
  if (state === "gone") yield `${id} is gone`;
  else if (missingBytes !== undefined) yield `The disk of ${id} is full: free ${bytes(missingBytes)} there`;
  else if ((facts.disk ?? "ok") !== "ok") yield `The disk of ${id} is full`;
  if (feed?.figures === undefined) return;
  const cutOff = feed.figures.cluster.members.filter(
    ({ node_id, connected }) => !connected && all.some((other) => other.id === node_id && other.state === "up"),
  );
  if (cutOff.length > 0) yield `${id} cannot reach ${cutOff.map(({ node_id }) => node_id).join(", ")}`;
  yield* ownFaults(id, feed.figures);
}

function* ownFaults(id: string, { cluster, unfit_to_lead: unhealthy }: Figures): Iterable<string> {
  const { groups, not_ready: reasons, clock_skew_ms: skewMs, descriptors_short: descriptors } = cluster;
  if (groups.some(({ repair }) => repair)) yield `${id} is repairing its log`;
  if (reasons) yield `${id} is not ready: ${reasons.join("; ")}`;
  if (unhealthy && !(reasons && unhealthy.reason === "not_ready"))
    yield `${id} is unhealthy and avoids leading: ${unhealthy.message}`;
  if (cluster.memory_short) yield `${id} is short of memory, so publishes, new jobs and writes to stores are refused`;
  if (descriptors) yield `${id} is short of file descriptors, and refuses new waits: raise its ulimit -n`;
  if (skewMs !== undefined)
    yield `The clock of ${id} is ${duration(Math.abs(skewMs))} ${skewMs > 0 ? "ahead of" : "behind"} the others`;
  for (const problem of new Set(cluster.redis?.flatMap(({ problems }) => problems))) yield `${id}, Redis: ${problem}`;
  for (const { stopped } of groups) if (stopped) yield `${id}: ${stopped.message}`;
}
