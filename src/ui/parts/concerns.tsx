import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Concern, CONCERNS } from "../data/attention.ts";
import { linkTo } from "../data/place.ts";
import { count, visible } from "../format.ts";
import { Badge, Name, Notice } from "./layout.tsx";

const FIRST_OF_KIND = 5;

/**
 * Lists the problems that need attention. Shows a few of each kind, so that many of one kind do not hide the others.
 */
export function ConcernList({ concerns }: { concerns: readonly Concern[] }): VNode {
  const [shown, setShown] = useState<Readonly<Record<string, number>>>({});
  const rows = Object.entries(CONCERNS).map(([kind, [label, tone]]) => {
    const all = concerns.filter((each) => each.kind === kind).sort((a, b) => b.weight - a.weight);
    const limit = shown[kind] ?? FIRST_OF_KIND;
    const row = ({ name, detail, place }: Concern): VNode => (
      <li key={`${kind} ${linkTo(place)} ${kind === "node" ? detail : ""}`}>
        <Badge tone={tone}>{label}</Badge>
        <a href={linkTo(place)}>
          <Name text={name} />
        </a>
        <bdi>{visible(detail)}</bdi>
      </li>
    );
    const more = all.length > limit && (
      <li key={kind}>
        <Badge tone={tone}>{label}</Badge>
        <button onClick={() => setShown({ ...shown, [kind]: 4 * limit })}>{count(all.length - limit)} more…</button>
      </li>
    );
    return [...all.slice(0, limit).map(row), more];
  });
  return <ul class="concerns">{rows.flat()}</ul>;
}

export function ConcernBadges({ concerns }: { concerns: readonly Concern[] }): VNode {
  const badge = ({ kind }: Concern): VNode => (
    <Badge key={kind} tone={CONCERNS[kind][1]}>
      {CONCERNS[kind][0]}
    </Badge>
  );
  return <>{concerns.map(badge)}</>;
}

/**
 * The problems to show on a queue's own page. Failed jobs and dead letters are left out, because the page's tabs
 * already show them.
 */
export function QueueConcerns({ concerns }: { concerns: readonly Concern[] }): VNode {
  const notice = ({ kind, detail }: Concern): VNode => (
    <Notice key={kind} tone="warn">
      {CONCERNS[kind][0]}. {detail}
    </Notice>
  );
  return <>{concerns.filter(({ kind }) => kind !== "failed" && kind !== "dead").map(notice)}</>;
}
