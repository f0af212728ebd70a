/** The jobs or messages of one queue: tabs by state, the search, the failures by error, and the matches. */
import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { useReading, useView } from "../../data/hooks.ts";
import { parseQuery, type Query } from "../../data/items/query.ts";
import { groupFailures } from "../../data/items/scanners.ts";
import { type Conditions, countIn, type Filter, type ItemSource } from "../../data/items/source.ts";
import { replacePlace, usePageState } from "../../data/navigation.ts";
import { linkTo, type Place } from "../../data/place.ts";
import { sum } from "../../data/rates.ts";
import { useScan } from "../../data/scan.ts";
import { count } from "../../format.ts";
import { Empty, Notice } from "../layout.tsx";
import { ErrorGroups } from "./error-groups.tsx";
import { Matches } from "./matches.tsx";
import { SearchBox } from "./search-box.tsx";

const ALL = "all";

export function ItemBrowser({ source, place }: { source: ItemSource; place: Place }): VNode {
  const { noun, states } = source;
  const text = place.q ?? "";
  // Choose the initial tab only once, so that it does not jump when the counts change.
  const [firstTab] = usePageState(`tab of ${source.queue}`, mostTelling(source));
  /** Incremented when the user presses Enter on an unchanged text, to run the same search again. */
  const [round, setRound] = useState(0);
  const query = useMemo(() => parseQuery(text, noun, Date.now()), [text, round]);
  const conditions = useConditions(source, query);
  const isAll = place.state === ALL || (place.state === undefined && text.trim() !== "");
  const state = isAll ? undefined : (states.find((each) => each.state === place.state)?.state ?? firstTab);
  const onSearch = (typed: string): void => {
    if (typed === text) setRound(round + 1);
    replacePlace({ ...place, q: typed || undefined });
  };
  const tabs = [{ state: ALL, label: "All", tone: "plain", count: countIn(source, undefined) }, ...states];
  return (
    <section class="card" aria-label={noun === "job" ? "Jobs" : "Messages"}>
      <nav class="tabs" aria-label="States">
        {tabs.map((tab) => (
          <a
            key={tab.state}
            href={linkTo({ ...place, state: tab.state, error: undefined })}
            aria-current={tab.state === (state ?? ALL) ? "true" : undefined}
          >
            {tab.label}{" "}
            <span class={tab.tone === "bad" && tab.count > 0 ? "badge bad" : "muted"}>{count(tab.count)}</span>
          </a>
        ))}
      </nav>
      <SearchBox noun={noun} text={text} onSearch={onSearch} />
      {"fault" in query && <Notice tone="bad">{query.fault}</Notice>}
      {!("fault" in query) && conditions === undefined && <Empty>Searching…</Empty>}
      {conditions && <Results source={source} place={place} filter={{ ...conditions, state }} round={round} />}
    </section>
  );
}

/** `#general` may be a job's id or text in its data. @returns undefined until a lookup has told which */
function useConditions(source: ItemSource, query: Query): Conditions | undefined {
  const { caller } = useView();
  const named = "named" in query ? query.named : undefined;
  // Look only once. Otherwise removing the job would turn the list into that of a different search.
  const lookup = useReading(async () => named && source.find(caller, named, undefined, 1), [named], "once");
  if ("fault" in query) return undefined;
  if (named === undefined || lookup.error !== undefined) return query.conditions;
  return lookup.value && (lookup.value.items.length > 0 ? named : query.conditions);
}

function Results(props: { source: ItemSource; place: Place; filter: Filter; round: number }): VNode {
  const { source, place, filter, round } = props;
  const isGrouped = filter.state === source.failedState && filter.id === undefined;
  const failures = useScan(
    async function* (caller) {
      if (isGrouped) yield* groupFailures(caller, source, filter);
    },
    // A search scans the whole queue, so it is not refreshed automatically.
    { subject: [filter, round], revision: place.q ? undefined : source.failedRevision },
  );
  const group = isGrouped ? place.error : undefined;
  const counted = failures.isRunning ? undefined : failures.value;
  const chosen = counted?.groups.filter(({ error }) => (group ?? error) === error) ?? [];
  const total = counted && sum(chosen, (each) => each.count) + (group === undefined ? counted.ungrouped : 0);
  const narrowed = { ...filter, error_group: group };
  return (
    <>
      {isGrouped && <ErrorGroups source={source} place={place} filter={filter} failures={failures} />}
      <Matches key={JSON.stringify([narrowed, round])} source={source} place={place} filter={narrowed} total={total} />
    </>
  );
}

/** The state whose tab opens first: the failed state if it has items, or else the first state that has any. */
function mostTelling({ states, failedState }: ItemSource): string | undefined {
  const filled = states.filter((each) => each.count > 0);
  return (filled.find(({ state }) => state === failedState) ?? filled[0] ?? states[0])?.state;
}
