import type { VNode } from "preact";
import type { Member, View } from "../data/live.ts";
import { Badge, Notice } from "./layout.tsx";

export function HealthBadge({ view }: { view: View }): VNode {
  if (view.isPaused) return <Badge tone="warn">Frozen: not current</Badge>;
  if (view.groups[0]?.leader === null) return <Badge tone="bad">No leader</Badge>;
  if (faultsOf(view).length > 0) return <Badge tone="warn">Degraded</Badge>;
  return view.members.some(({ state }) => state === "unseen") ? (
    <Badge tone="warn">Partial view</Badge>
  ) : (
    <Badge tone="good">Healthy</Badge>
  );
}

export function Faults({ view }: { view: View }): VNode {
  const faults = faultsOf(view);
  const unseen = view.members
    .filter(({ state }) => state === "unseen")
    .map(({ id, address }) => `${id} (${address ?? "no address"})`);
  return (
    <>
      {faults.length > 0 && <Notice tone="bad">{faults.join(" ")}</Notice>}
      {unseen.length > 0 && (
        <Notice tone="warn">
          This browser gets no figures from {unseen.join(", ")}, so totals are incomplete. Reload if a node is new; set
          --published if an address is wrong from here.
        </Notice>
      )}
    </>
  );
}

function faultsOf({ members, groups }: View): string[] {
  const leaderless = groups
    .filter(({ leader }) => leader === null)
    .map(({ group }) => (group === 0 ? "the control group" : `shard ${group}`));
  return [
    ...members.flatMap((member) => [...memberFaults(member, members)]),
    ...(leaderless.length > 0 ? [`No leader in ${leaderless.join(", ")}.`] : []),
  ];
}

function* memberFaults({ id, state, facts, feed }: Member, all: readonly Member[]): Iterable<string> {
  if (state === "gone") yield `${id} is gone.`;
  else if ((facts.disk ?? "ok") !== "ok") yield `The disk of ${id} is full.`;
  if (feed?.figures === undefined) return;
  const { members, groups } = feed.figures.cluster;
  const cutOff = members.filter(
    ({ node_id, connected }) => !connected && all.some((other) => other.id === node_id && other.state === "up"),
  );
  if (cutOff.length > 0) yield `${id} cannot reach ${cutOff.map(({ node_id }) => node_id).join(", ")}.`;
  if (groups.some(({ repair }) => repair)) yield `${id} is repairing its log.`;
  if (feed.figures.unfit_to_lead) yield `${id} is unfit to lead: ${feed.figures.unfit_to_lead.message}.`;
  for (const { stopped } of groups) if (stopped) yield `${id}: ${stopped.message}`;
}
