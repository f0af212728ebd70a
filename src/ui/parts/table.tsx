import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { useTypedSearch } from "../data/hooks.ts";
import { replacePlace, useEntryState } from "../data/navigation.ts";
import type { Place } from "../data/place.ts";
import { count } from "../format.ts";
import { Empty, type Parent } from "./layout.tsx";

/** @param align `grow` takes the remaining width, and cuts its text to it */
export type Column<Row> = readonly [title: string, cell: (row: Row) => ComponentChildren, align?: "end" | "grow"];

interface TableProps<Row> {
  readonly rows: readonly Row[];
  readonly columns: readonly Column<Row>[];
  readonly keyOf: (row: Row) => string | number;
  readonly empty?: string;
}

/** On a phone each row becomes a block, whose cells carry their column's title. */
export function Table<Row>({ rows, columns, keyOf, empty }: TableProps<Row>): VNode {
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  return (
    <div class="scroll" tabIndex={0}>
      <table class="records">
        <thead>
          <tr>
            {columns.map(([title, , align]) => (
              <th key={title} scope="col" class={align}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)}>
              {columns.map(([title, cell, align]) => (
                <td key={title} class={align} data-title={title}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

const MAX_LISTED = 5;

/** Lists the first items of a table cell, with a button for more. */
export function Few<Item>({ items, show }: { items: readonly Item[]; show: (item: Item) => VNode }): VNode {
  const [shown, setShown] = useState(MAX_LISTED);
  if (items.length === 0) return <>–</>;
  return (
    <ul class="few">
      {items.slice(0, shown).map((item, at) => (
        <li key={at}>{show(item)}</li>
      ))}
      {items.length > shown && (
        <li>
          <button onClick={() => setShown(4 * shown)}>{count(items.length - shown)} more…</button>
        </li>
      )}
    </ul>
  );
}

export interface Paging {
  readonly after: string | undefined;
  readonly buttons: (next: string | undefined) => VNode | null;
}

/** A change of the URL, such as a new filter, returns to the first page. @param list tells the lists of one page apart */
export function usePaging(list: string): Paging {
  const [cursors = [], setCursors] = useEntryState<readonly string[]>(`pages of ${list}`);
  return {
    after: cursors.at(-1),
    buttons: (next) =>
      next === undefined && cursors.length === 0 ? null : (
        <div class="row pager">
          <span class="muted">Page {cursors.length + 1}</span>
          <button disabled={cursors.length === 0} onClick={() => setCursors(cursors.slice(0, -1))}>
            Previous
          </button>
          <button disabled={next === undefined} onClick={() => setCursors([...cursors, next ?? ""])}>
            Next
          </button>
        </div>
      ),
  };
}

/** A search box for the URL's `q`. @param initial its text while the URL has none */
export function Search({ label, place, initial = "" }: { label: string; place: Place; initial?: string }): VNode {
  const { typed, setTyped, submit } = useTypedSearch(place.q ?? initial, (text) =>
    replacePlace({ ...place, q: text === initial ? undefined : text }),
  );
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      autocapitalize="off"
      spellcheck={false}
      value={typed}
      onInput={(event) => setTyped(event.currentTarget.value)}
      onKeyDown={({ key }) => key === "Enter" && submit()}
    />
  );
}

/** A button that sets and clears the URL's `state`. */
export function Switch({ place, state, children }: Parent & { place: Place; state: string }): VNode {
  const isOn = place.state === state;
  return (
    <button aria-pressed={isOn} onClick={() => replacePlace({ ...place, state: isOn ? undefined : state })}>
      {children}
    </button>
  );
}
