import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { OLD_AFTER_MS, oldestShownAtMs } from "../data/freshness.ts";
import { useEvent } from "../data/hooks.ts";
import { TICK_MS, type View } from "../data/live.ts";
import { duration, visible } from "../format.ts";
import { useRefresh } from "./actions.tsx";
import { Badge, Notice } from "./layout.tsx";

export function HealthBadge({ view }: { view: View }): VNode {
  if (view.isPaused) return <Badge tone="warn">Frozen: not current</Badge>;
  if (view.groups[0]?.leader === null) return <Badge tone="bad">Cluster without leader</Badge>;
  if (view.faults.length > 0) return <Badge tone="warn">Cluster degraded</Badge>;
  return view.members.some(({ state }) => state === "unseen") ? (
    <Badge tone="warn">Partial view of the cluster</Badge>
  ) : (
    <Badge tone="good">Cluster healthy</Badge>
  );
}

/** Stays in sight while the page scrolls, because the old part may be far below. */
export function AgeWarning({ view }: { view: View }): VNode | null {
  const refresh = useRefresh();
  const [, setTicks] = useState(0);
  const tick = (): void => setTicks((ticks) => ticks + 1);
  useEffect(() => {
    const timer = setInterval(tick, TICK_MS);
    return () => clearInterval(timer);
  }, []);
  useEvent(document, "visibilitychange", tick);
  const ageMs = Date.now() - Math.min(view.readAtMs, oldestShownAtMs());
  if (ageMs < OLD_AFTER_MS) return null;
  return (
    <p class="age notice warn row">
      <span>
        <span role="status">Not current:</span> data up to {duration(ageMs - (ageMs % 1000))} old.
      </span>
      {!view.isPaused && <button onClick={refresh}>Refresh</button>}
    </p>
  );
}

/** @param areListed the page lists the faults itself */
export function Faults({ view, areListed }: { view: View; areListed: boolean }): VNode {
  const faults = areListed ? [] : view.faults.map(({ detail }) => visible(detail.replace(/\.?$/, ".")));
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
