import type { VNode } from "preact";
import type { Item, ItemSource } from "../../data/items/source.ts";
import { linkTo } from "../../data/place.ts";
import { clockTime, relativeTime, visible } from "../../format.ts";
import { Badge, Name } from "../layout.tsx";
import { type Column, Table } from "../table.tsx";
import { ItemActions } from "./verbs.tsx";

const EXCERPT_LENGTH = 240;
/** The characters of context that an excerpt keeps before its match. With more, a phone would cut the match off. */
const LEAD_LENGTH = 24;

interface Props {
  readonly source: ItemSource;
  readonly items: readonly Item[];
  readonly showsState: boolean;
  /** The text that was searched for. */
  readonly highlight: string | undefined;
  readonly selected: ReadonlySet<string>;
  readonly onToggle: (id: string) => void;
}

export function ItemRows({ source, items, showsState, highlight, selected, onToggle }: Props): VNode {
  const { page, queue, noun } = source;
  const identity = ({ id, name, state }: Item): VNode => (
    <div class="identity">
      <input
        type="checkbox"
        aria-label={`Select ${noun} ${visible(id)}`}
        checked={selected.has(id)}
        onChange={() => onToggle(id)}
      />
      <div>
        <a href={linkTo({ page, name: queue, id })}>
          <Name text={name ? `${name} #${id}` : id} />
        </a>
        {showsState && (
          <p>
            <StateBadge {...source.states.find((each) => each.state === state)} />
          </p>
        )}
      </div>
    </div>
  );
  const columns: Column<Item>[] = [
    [noun === "job" ? "Job" : "Message", identity],
    [
      items.some(({ reason }) => reason !== undefined) ? "Error and data" : "Data",
      ({ reason, data, percent }) => (
        <>
          {reason !== undefined && <Excerpt kind="reason" text={reason} highlight={highlight} />}
          <Excerpt kind="data" text={data} highlight={highlight} />
          {percent !== undefined && <progress aria-label="Progress" max={100} value={percent} />}
        </>
      ),
      "grow",
    ],
    [
      "Time",
      ({ time: [event, atMs] }) => (
        <>
          {clockTime(atMs)}
          <p class="muted">
            {event} {relativeTime(atMs)}
          </p>
        </>
      ),
      "end",
    ],
    ["Attempts", ({ attempts }) => attempts, "end"],
    ["Actions", (item) => <ItemActions source={source} item={item} />, "end"],
  ];
  return <Table rows={items} columns={columns} keyOf={({ id }) => id} />;
}

export function StateBadge({ label, tone = "plain" }: Partial<ItemSource["states"][number]>): VNode {
  return <Badge tone={tone}>{label === "Dead letters" ? "Dead letter" : label}</Badge>;
}

/** One line of a text, around the first match if it has one. */
function Excerpt({ kind, text, highlight = "" }: { kind: string; text: string; highlight: string | undefined }): VNode {
  const pattern = new RegExp(highlight.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "i");
  const { index = 0, 0: match = "" } = pattern.exec(text) ?? {};
  const start = index > 2 * LEAD_LENGTH ? index - LEAD_LENGTH : 0;
  const end = index + match.length;
  const line = (part: string): string => visible(part.toWellFormed().replace(/[\t\r\n]\s*/g, " "));
  return (
    <p class={`excerpt ${kind}`}>
      <bdi>
        {start > 0 && "…"}
        {line(text.slice(start, index))}
        {match && <mark>{line(match)}</mark>}
        {line(text.slice(end, end + EXCERPT_LENGTH))}
        {text.length > end + EXCERPT_LENGTH && "…"}
      </bdi>
    </p>
  );
}
