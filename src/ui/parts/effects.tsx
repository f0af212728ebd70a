import type { VNode } from "preact";
import { useView } from "../data/hooks.ts";
import { linkTo } from "../data/place.ts";
import { isGranted } from "../data/rights.ts";
import type { StoreStats } from "../data/stores.ts";
import { bytes, count, duration, visible } from "../format.ts";
import { Badge, Card, Name } from "./layout.tsx";
import { JobSizeLimit, QueueLimits, TopicLimits } from "./limits.tsx";
import { type Column, Table, usePaging } from "./table.tsx";

type Target = StoreStats["targets"][number];

const PAGE_TARGETS = 10;
/** The page of each kind of target. It is also the subsystem of the target's grant. */
const KINDS = {
  queue: { page: "queues", label: "Queue", Limits: QueueLimits },
  topic: { page: "topics", label: "Topic", Limits: TopicLimits },
  jobs: { page: "jobs", label: "Job queue", Limits: JobSizeLimit },
} as const;

const COLUMNS: readonly Column<Target>[] = [
  ["Target", (row) => <TargetName {...row} />],
  ["State", (row) => <TargetState {...row} />],
  ["Effects", ({ effects }) => count(effects), "end"],
  ["Size", (row) => bytes(row.bytes), "end"],
  ["Oldest", (row) => duration(row.age_ms), "end"],
  ["Actions", (row) => <TargetLimits {...row} />, "end"],
];

/** The messages, events and jobs that a store has committed, and that have not entered their targets yet. */
export function Effects({ stats: { targets } }: { stats: StoreStats }): VNode {
  const { after, buttons } = usePaging("effects");
  if (targets.length === 0)
    return <Card title="Waiting effects" note="No message, event or job waits for its target" />;
  const start = Number(after ?? 0);
  const end = start + PAGE_TARGETS;
  return (
    <Card title="Waiting effects" note="They are committed, and enter their target in order once it has room">
      <Table
        rows={targets.slice(start, end)}
        columns={COLUMNS}
        keyOf={({ kind, target }) => `${kind} ${target}`}
        empty="No effects wait for further targets."
      />
      {buttons(end < targets.length ? String(end) : undefined)}
    </Card>
  );
}

function TargetName({ kind, target }: Target): VNode {
  const { page, label } = KINDS[kind];
  const name = <Name text={target} />;
  return (
    <>
      {isGranted(useView().token, page, target) ? <a href={linkTo({ page, name: target })}>{name}</a> : name}{" "}
      <Badge>{label}</Badge>
    </>
  );
}

function TargetLimits({ kind, target, blocked_by: cause }: Target): VNode | null {
  const { Limits } = KINDS[kind];
  return cause === undefined ? null : <Limits name={target} label="Change target limits" />;
}

function TargetState({ blocked_by: cause, advice }: Target): VNode {
  if (cause === undefined) return <Badge>On their way</Badge>;
  return (
    <>
      <Badge tone="bad">Blocked</Badge> <code>{cause}</code>
      {advice !== undefined && <p class="wrapped muted">{visible(advice)}</p>}
    </>
  );
}
