import type { VNode } from "preact";
import type { Output } from "../../library/client/operations.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import { clockTime } from "../format.ts";
import { Card, Loaded, type Tone } from "../parts/layout.tsx";

type TimelineEvent = Output<"node.timeline">["events"][number];
type Line = TimelineEvent & { readonly shards: number[] };

/** Events of the same kind and node on several shards are merged into one line if they occur within this time. */
const MERGE_MS = 2_000;
const BRIEF_MS = 1_000;

export function Timeline(): VNode {
  const view = useView();
  // Use the longest-running node that knows a leader, because it has seen the most events.
  const feeds = view.members.flatMap(({ feed }) => (feed?.figures?.cluster.groups[0]?.leader ? [feed] : []));
  const { caller, figures } =
    feeds.sort((a, b) => (a.figures?.started_at_ms ?? 0) - (b.figures?.started_at_ms ?? 0))[0] ?? view;
  const reading = useReading(
    () => caller.call("node.timeline", {}, POLL),
    [],
    `${figures?.started_at_ms} ${figures?.last_event}`,
  );
  return (
    <Card title="Timeline" note={`Elections and faults, as ${reading.value?.node_id ?? "one node"} saw them`} isHalf>
      <Loaded from={reading}>
        {({ events }) => (
          <ol class="timeline" tabIndex={0}>
            {linesOf(events).map((line) => {
              const [tone, text] = describe(line);
              return (
                <li key={line.id}>
                  <time class="muted">{clockTime(line.at_ms)}</time>
                  <i class={tone} />
                  <span>{text}</span>
                </li>
              );
            })}
          </ol>
        )}
      </Loaded>
    </Card>
  );
}

function linesOf(events: readonly TimelineEvent[]): Line[] {
  const lines: Line[] = [];
  for (const event of events) {
    const { group = 0, kind, node, at_ms: atMs } = event;
    // Hide a leaderless period that an election ends at once, because every planned leadership transfer causes such a
    // period.
    const isRefill = (next: TimelineEvent): boolean =>
      next.id > event.id && next.kind === "elected" && next.group === group && next.at_ms - atMs < BRIEF_MS;
    if (kind === "leaderless" && events.some(isRefill)) continue;
    // Find a line to merge into. Stop at this shard's previous event, so that the shard's events stay in order.
    const like = lines.find(
      (line) => line.shards.includes(group) || (line.shards.length > 0 && line.kind === kind && line.node === node),
    );
    if (group > 0 && like !== undefined && !like.shards.includes(group) && atMs - like.at_ms < MERGE_MS)
      like.shards.push(group);
    else lines.unshift({ ...event, shards: group > 0 ? [group] : [] });
  }
  return lines;
}

function describe({ kind, node, term, shards }: Line): readonly [Tone, string] {
  const where =
    shards.length === 0
      ? "the control group"
      : `shard${shards.length > 1 ? "s" : ""} ${shards.toSorted((a, b) => a - b).join(", ")}`;
  const texts: Record<Line["kind"], readonly [Tone, string]> = {
    started: ["plain", `${node} started`],
    elected:
      shards.length === 0
        ? ["accent", `${node} was elected leader in term ${term}`]
        : ["plain", `${node} leads ${where}`],
    leaderless: ["warn", `No leader in ${where}`],
    connected: ["good", `${node} connected`],
    disconnected: ["bad", `${node} disconnected`],
    removed: ["plain", `${node} was removed from the cluster`],
    disk_full: ["bad", `The disk of ${node} is full`],
    disk_ok: ["good", `The disk of ${node} has space again`],
    stopped: ["bad", `${node} stopped applying ${where}`],
    repairing: ["warn", `${node} is repairing its log of ${where}`],
    repaired: ["good", `${node} repaired its log of ${where}`],
    primary: ["accent", `The ledger moves to view ${term}, with ${node} as primary`],
    convicted: ["bad", `${node} signed conflicting ledger votes`],
  };
  // A newer node may report a kind that this page does not know.
  return texts[kind] ?? ["plain", kind];
}
