/**
 * Keeps what the user has chosen on a page in the browser's history, so that Back and a reload return to it. Filters are
 * in the URL. What is no use in a link, such as the cursors of a list's pages, is in `history.state`.
 */
import { useEffect, useState } from "preact/hooks";
import { linkTo, type Place } from "./place.ts";

/** Changes a filter without adding a history entry. The page's lists return to their first page. */
export function replacePlace(place: Place): void {
  // `location.replace` would also fire `popstate`, which closes a dialog that the user has opened since typing.
  history.replaceState(null, "", linkTo(place));
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/** State that belongs to the current history entry. It is undefined after a link or a change of filter. */
export function useEntryState<Value>(name: string): [value: Value | undefined, set: (value: Value) => void] {
  const [, setChanges] = useState(0);
  const set = (value: Value): void => {
    remember(name, value);
    setChanges((changes) => changes + 1);
  };
  return [recall(name) as Value | undefined, set];
}

/** State that lasts while the user stays on the page, whatever its filters, and that Back restores. */
export function usePageState<Value extends string | undefined>(
  name: string,
  initial: Value,
): [value: Value, set: (value: Value) => void] {
  const [value, set] = useState((recall(name) as Value | undefined) ?? initial);
  useEffect(() => void (recall(name) === value || remember(name, value)));
  return [value, set];
}

function recall(name: string): unknown {
  return (history.state as Record<string, unknown> | null)?.[name];
}

function remember(name: string, value: unknown): void {
  history.replaceState({ ...(history.state as object | null), [name]: value }, "");
}
