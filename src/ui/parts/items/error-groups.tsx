import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Failures, MAX_ERROR_GROUPS } from "../../data/items/scanners.ts";
import { countIn, type ErrorGroup, type Filter, type ItemSource } from "../../data/items/source.ts";
import { linkTo, type Place } from "../../data/place.ts";
import type { Scan } from "../../data/scan.ts";
import { clockTime, count, plural, visible } from "../../format.ts";
import { Notice } from "../layout.tsx";
import { type Column, Table } from "../table.tsx";
import { MatchesAction } from "./verbs.tsx";

const FIRST_GROUPS = 4;

interface Props {
  readonly source: ItemSource;
  readonly place: Place;
  readonly filter: Filter;
  readonly failures: Scan<Failures>;
}

/** The failures that match the search, grouped by error. While a group is selected, only that group is shown. */
export function ErrorGroups({ source, place, filter, failures }: Props): VNode | null {
  const [shown, setShown] = useState(FIRST_GROUPS);
  if (failures.error !== undefined) return <Notice tone="bad">{visible(failures.error)}</Notice>;
  const { groups: all = [], ungrouped = 0, scanned = 0 } = failures.value ?? {};
  const groups = all.filter(({ error }) => (place.error ?? error) === error);
  if (groups.length === 0) return null;
  const here = { ...place, state: source.failedState };
  const retry = source.verbs.find(({ isDestructive }) => !isDestructive);
  const columns: Column<ErrorGroup>[] = [
    [
      "Error",
      ({ error }) => (
        <a class="excerpt" href={linkTo({ ...here, error })} title={visible(error)}>
          <bdi>{visible(error) || "No reason given"}</bdi>
        </a>
      ),
      "grow",
    ],
    ["Count", (group) => <b>{count(group.count)}</b>, "end"],
    ["First failure", (group) => clockTime(group.first_at_ms), "end"],
    ["Last failure", (group) => clockTime(group.last_at_ms), "end"],
    [
      "Actions",
      ({ error }) =>
        retry && (
          <MatchesAction
            source={source}
            verb={retry}
            filter={{ ...filter, error_group: error }}
            label={`${retry.label} these`}
          />
        ),
      "end",
    ],
  ];
  const total = countIn(source, source.failedState);
  return (
    <section class="groups" aria-label="Failures by error">
      <Table rows={groups.slice(0, shown)} columns={columns} keyOf={({ error }) => error} />
      <div class="row spread muted">
        {failures.isRunning && (
          <span>
            Still counting: {count(Math.min(scanned, total))} of {count(total)}…
          </span>
        )}
        {ungrouped > 0 && (
          <span>
            {plural(ungrouped, source.noun)} failed with rarer errors than the first {count(MAX_ERROR_GROUPS)}.
          </span>
        )}
        {groups.length > shown && (
          <button onClick={() => setShown(4 * shown)}>{plural(groups.length - shown, "more error")}…</button>
        )}
      </div>
    </section>
  );
}
