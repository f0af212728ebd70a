import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { count } from "../format.ts";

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
