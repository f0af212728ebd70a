import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { byUrgency, FIRST_OF_KIND, type Kind, type Subsystem, type Trouble, TROUBLES } from "../../troubles/trouble.ts";
import { useTroublesOf } from "../data/checks.ts";
import type { Reading } from "../data/hooks.ts";
import { linkTo } from "../data/place.ts";
import { clockTime, count, shortName, visible } from "../format.ts";
import { Action } from "./actions.tsx";
import { Badge, Name, Notice } from "./layout.tsx";

/** A detail may quote an error of any length. */
const DETAIL_LENGTH = 600;

/** What to do on the trouble's own page. The repair that loses nothing comes first. */
const REMEDIES: Readonly<Partial<Record<`${Trouble["subsystem"]} ${Kind}`, string>>> = {
  "queues full": "Raise its limits or add workers. Purge only what you can lose.",
  "queues backlog": "Add consumers, or raise the limit that holds them back.",
  "queues no_worker": "Start a worker, or check its cluster and queue name.",
  "queues webhook": "The messages go on by themselves once the endpoint works.",
  "queues blocked_groups":
    "Fix the handler and deliver that message now, or move it to the dead letters. Pause the queue if it stays in flight.",
  "jobs full": "Raise the size limit, or remove finished jobs.",
  "jobs backlog": "Add workers, or raise the limit that holds them back.",
  "jobs no_worker": "Start a worker, or check its cluster, queue name and prefix.",
  "jobs stopped_scheduler": "Restart it, or remove it if it was meant to end.",
  "topics full": "Raise the limits of that queue or of the topic. Dropping the backlog loses its events.",
  "topics nearly_full": "Raise the limits of that queue or of the topic.",
  "topics backlog": "The backlog drains once that queue has room.",
  "stores blocked_effects": "They go on by themselves once their target has room.",
  "locks lock_wait": "Check that client first, because a release does not stop its work.",
};

interface TroublesProps {
  readonly of: readonly [subsystem: Subsystem, name: string];
  readonly inspect: Parameters<typeof useTroublesOf>[2];
}

function linkOf({ subsystem: page, name, state }: Trouble): string {
  return linkTo(page === "cluster" ? { page } : { page, name, state });
}

export function TroubleList({ troubles }: { troubles: readonly Trouble[] }): VNode {
  const [shown, setShown] = useState<Readonly<Record<string, number>>>({});
  const rows = [...Map.groupBy(troubles.toSorted(byUrgency), ({ kind }) => kind)].map(([kind, all]) => {
    const limit = shown[kind] ?? FIRST_OF_KIND;
    const row = (trouble: Trouble): VNode => (
      <li key={`${kind} ${linkOf(trouble)} ${trouble.subsystem === "cluster" ? trouble.detail : ""}`}>
        <KindBadge kind={kind} />
        <a href={linkOf(trouble)}>
          <Name text={trouble.name} />
        </a>
        <bdi>{visible(trouble.detail, DETAIL_LENGTH)}</bdi>
      </li>
    );
    const more = all.length > limit && (
      <li key={kind}>
        <KindBadge kind={kind} />
        <button onClick={() => setShown({ ...shown, [kind]: 4 * limit })}>{count(all.length - limit)} more…</button>
      </li>
    );
    return [...all.slice(0, limit).map(row), more];
  });
  return <ul class="concerns">{rows.flat()}</ul>;
}

function KindBadge({ kind }: { kind: Kind }): VNode {
  return <Badge tone={TROUBLES[kind][1]}>{TROUBLES[kind][0]}</Badge>;
}

export function TroubleBadges({ troubles }: { troubles: readonly Trouble[] }): VNode {
  return (
    <>
      {troubles.map(({ kind }) => (
        <KindBadge key={kind} kind={kind} />
      ))}
    </>
  );
}

/**
 * The troubles on their own page. Failed jobs and dead letters are left out, because the page's tabs already show them.
 * A failed read shows nothing, because the page's other reads then fail too, and report it.
 */
export function TroubleNotices({ from }: { from: Reading<readonly Trouble[]> }): VNode {
  const troubles = (from.value ?? []).filter(({ kind }) => kind !== "failed" && kind !== "dead");
  return (
    <>
      {troubles.map((trouble) => (
        <TroubleNotice key={`${trouble.kind} ${trouble.name}`} {...trouble} />
      ))}
    </>
  );
}

/** The troubles of one queue, topic or store. */
export function Troubles({ of, inspect }: TroublesProps): VNode {
  return <TroubleNotices from={useTroublesOf(...of, inspect)} />;
}

function TroubleNotice({ kind, subsystem: page, name, detail, id, failedChild, scheduler }: Trouble): VNode {
  const remedy = REMEDIES[`${page} ${kind}`];
  const subject = page === "locks" ? `: ${shortName(name, 100)}` : "";
  return (
    <Notice tone="warn">
      <b>
        {TROUBLES[kind][0]}
        {subject}.
      </b>{" "}
      <bdi>{visible(detail, DETAIL_LENGTH)}</bdi> {remedy}{" "}
      {id !== undefined && (
        <a href={linkTo({ page, name, id })}>
          Open {page === "jobs" ? "job" : "message"} {shortName(id, 60)}
        </a>
      )}{" "}
      {scheduler !== undefined && (
        <Action
          label="Restart the scheduler"
          subject={`The scheduler ${scheduler} of ${name}`}
          needs="writer"
          consequence="It goes on from its next time. The times that it has missed get no job."
          run={async (caller) => {
            const { next_at_ms: atMs } = await caller.call("jobs.restartScheduler", { queue: name, scheduler });
            return `Its next job is due at ${clockTime(atMs)}.`;
          }}
        />
      )}
      {failedChild && (
        <Action
          label="Retry the failed job"
          subject={`Job ${failedChild.id} of ${failedChild.queue}`}
          needs="writer"
          consequence="The job runs again. Its parent goes on once it has completed."
          run={async (caller) => {
            const job = await caller.call("jobs.get", failedChild);
            if (job.state !== "failed" || !("version" in job)) throw new Error("The job is no longer failed.");
            await caller.call("jobs.retry", { ...failedChild, if_version: job.version });
            return "The job runs again.";
          }}
        />
      )}
    </Notice>
  );
}
