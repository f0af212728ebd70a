import type { VNode } from "preact";
import { faultsOf } from "../data/faults.ts";
import type { View } from "../data/live.ts";
import { Badge, Notice } from "./layout.tsx";

export function HealthBadge({ view }: { view: View }): VNode {
  if (view.isPaused) return <Badge tone="warn">Frozen: not current</Badge>;
  if (view.groups[0]?.leader === null) return <Badge tone="bad">Cluster without leader</Badge>;
  if (faultsOf(view).length > 0) return <Badge tone="warn">Cluster degraded</Badge>;
  return view.members.some(({ state }) => state === "unseen") ? (
    <Badge tone="warn">Partial view of the cluster</Badge>
  ) : (
    <Badge tone="good">Cluster healthy</Badge>
  );
}

/** @param areListed the page lists the faults itself */
export function Faults({ view, areListed }: { view: View; areListed: boolean }): VNode {
  const faults = areListed ? [] : faultsOf(view).map(({ text }) => text);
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
