import type { VNode } from "preact";
import { useContext, useState } from "preact/hooks";
import { ActionCount, usePointed } from "../../data/hooks.ts";
import { describeConditions } from "../../data/items/query.ts";
import { findPage, type Matches as Found } from "../../data/items/scanners.ts";
import {
  countIn,
  type Filter,
  hasConditions,
  type Item,
  type ItemSource,
  matchesFor,
  type Verb,
} from "../../data/items/source.ts";
import { linkTo, type Place } from "../../data/place.ts";
import { type Scan, useScan } from "../../data/scan.ts";
import { count, plural, visible } from "../../format.ts";
import { Empty, Notice } from "../layout.tsx";
import { usePaging } from "../table.tsx";
import { ItemRows } from "./rows.tsx";
import { MatchesAction, SelectionActions } from "./verbs.tsx";

interface Props {
  readonly source: ItemSource;
  readonly place: Place;
  readonly filter: Filter;
  /** The number of matches, if it is known without reading them all. */
  readonly total: number | undefined;
}

/** One page of the items that match, with the actions on the selected ones and on all. */
export function Matches(props: Props): VNode {
  const { source, filter } = props;
  const { after, buttons } = usePaging("items");
  const [ids, setIds] = useSelection(after);
  const [isPointed, pointerHandlers] = usePointed();
  const scan = useScan((caller) => findPage(caller, source, filter, after), {
    subject: after ?? "",
    revision: hasConditions(filter) ? undefined : source.revision,
    // Do not refresh while rows are selected or under the pointer, because a click could then hit the wrong row.
    isHeld: ids.size > 0 || isPointed,
  });
  if (scan.error !== undefined) return <Notice tone="bad">{visible(scan.error)}</Notice>;
  const items = scan.value?.items ?? [];
  const selected = items.filter(({ id }) => ids.has(id));
  return (
    <>
      <div class="row spread">
        <div class="identity">
          {items.length > 0 && (
            <input
              type="checkbox"
              aria-label={`Select all ${source.noun}s on this page`}
              checked={selected.length === items.length}
              onChange={() => setIds(new Set(selected.length === items.length ? [] : items.map(({ id }) => id)))}
            />
          )}
          <Summary {...props} scan={scan} isFirstPage={after === undefined} />
        </div>
        <div class="row">{items.length > 0 && <Actions {...props} items={items} selected={selected} />}</div>
      </div>
      <div {...pointerHandlers}>
        {items.length === 0 ? (
          <Empty>{scan.isRunning ? "Searching…" : <NoMatch {...props} isFirstPage={after === undefined} />}</Empty>
        ) : (
          <ItemRows
            source={source}
            items={items}
            showsState={filter.state === undefined}
            highlight={filter.anywhere}
            selected={ids}
            onToggle={(id) => setIds(new Set(ids.has(id) ? [...ids].filter((each) => each !== id) : [...ids, id]))}
          />
        )}
      </div>
      {buttons(scan.isRunning ? undefined : scan.value?.next)}
    </>
  );
}

/** The ids of the selected rows. The selection is cleared by a change of page, or by an action. */
function useSelection(after: string | undefined): [ReadonlySet<string>, (ids: ReadonlySet<string>) => void] {
  const key = `${useContext(ActionCount)} ${after}`;
  const [selection, setSelection] = useState<{ key: string; ids: ReadonlySet<string> }>();
  return [selection?.key === key ? selection.ids : new Set(), (ids) => setSelection({ key, ids })];
}

function Summary(props: Props & { scan: Scan<Found>; isFirstPage: boolean }): VNode {
  const { source, place, filter, scan, isFirstPage } = props;
  const { items = [], scanned = 0, next } = scan.value ?? {};
  const inState = countIn(source, filter.state);
  const order = source.states.find(({ state }) => state === filter.state)?.order ?? "state by state";
  if (!hasConditions(filter)) return <p>{inState > 0 && `${plural(inState, source.noun)}, ${order}`}</p>;
  const isWhole = isFirstPage && next === undefined;
  const total = isWhole ? items.length : props.total;
  const found = total === undefined ? `At least ${plural(items.length, source.noun)}` : plural(total, source.noun);
  return (
    <p role="status">
      {scan.isRunning
        ? `Searched ${count(Math.min(scanned, inState))} of ${count(inState)} for ${source.noun}s`
        : found}{" "}
      <bdi>{visible(describeConditions(filter).join(", "))}</bdi>{" "}
      <a href={linkTo({ ...place, q: undefined, error: undefined })}>Clear</a>
    </p>
  );
}

function Actions({ source, filter, items, selected }: Props & Record<"items" | "selected", readonly Item[]>): VNode {
  if (selected.length > 0) return <SelectionActions source={source} items={selected} />;
  if (filter.id !== undefined) return <></>;
  const button = (verb: Verb): VNode | false => {
    const taken = matchesFor(verb, source, filter);
    if (taken === undefined) return false;
    const isNarrower = taken.state !== filter.state;
    const which = isNarrower ? `${taken.state} matches` : hasConditions(filter) ? "all matches" : "all";
    return (
      (!isNarrower || items.some(({ state }) => state === taken.state)) && (
        <MatchesAction key={verb.label} source={source} verb={verb} filter={taken} label={`${verb.label} ${which}`} />
      )
    );
  };
  return <>{source.verbs.map(button)}</>;
}

function NoMatch({ source: { noun }, place, filter, isFirstPage }: Props & { isFirstPage: boolean }): VNode {
  if (!isFirstPage) return <>There are no further {noun}s.</>;
  const { state, anywhere, ...terms } = filter;
  // Copied text can contain something like `id=7`, which reads as a term.
  if (state === undefined && anywhere !== undefined && hasConditions(terms) && !place.q?.includes('"'))
    return (
      <>
        No {noun} matches. <a href={linkTo({ ...place, q: `"${place.q?.trim()}"` })}>Search for it as plain text</a>
      </>
    );
  if (state === undefined) return <>{hasConditions(filter) ? `No ${noun} matches.` : `The queue has no ${noun}s.`}</>;
  if (!place.q) return <>{hasConditions(filter) ? `No ${noun} has this error now.` : `No ${noun} is in this state.`}</>;
  return (
    <>
      No {noun} in this state matches.{" "}
      <a href={linkTo({ ...place, state: "all", error: undefined })}>Search all states</a>
    </>
  );
}
