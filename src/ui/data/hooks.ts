import { createContext } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { assert } from "../../core/kernel/assert.ts";
import { errorCode, messageOf } from "../../core/kernel/thrown.ts";
import { confirm, useFreshness } from "./freshness.ts";
import { TICK_MS, type View } from "./live.ts";

/** How long typing must pause before a search starts. A search may read a whole queue, or the names of all topics. */
const TYPING_PAUSE_MS = 350;

export const ViewContext = createContext<View | undefined>(undefined);

/** Counts the user's actions. Reads that refresh rarely watch this count, so that they repeat right after an action. */
export const ActionCount = createContext(0);

export function useView(): View {
  const view = useContext(ViewContext);
  assert(view !== undefined, "pages are shown only while a node answers");
  return view;
}

/** Both fields are absent while the first read is under way. */
export interface Reading<Value> {
  readonly value?: Value;
  readonly error?: string;
}

/** A reading whose failure has not been put into words yet. */
export interface Outcome<Value> {
  readonly value?: Value;
  readonly failure?: { readonly thrown: unknown };
}

/**
 * A read waits for a leader, so in an outage it times out on a node that is up. The client's error would blame that
 * node. The words are chosen at each render, because the page may learn of the outage after the failure.
 */
export function explained<Value>({ value, failure }: Outcome<Value>, { outage, figures }: View): Reading<Value> {
  if (failure === undefined) return value === undefined ? {} : { value };
  const code = errorCode(failure.thrown) ?? "";
  if (!["no_connection", "no_leader", "outcome_unknown"].includes(code)) return { error: messageOf(failure.thrown) };
  return { error: outage ?? `${figures.cluster.node_id} is up, but the cluster did not serve the read in time.` };
}

/**
 * Calls `read` at every tick. A failure replaces the value, so that old numbers never look current.
 *
 * @param subject the inputs of `read`; a change discards the value
 * @param revision if given, a successful read is repeated only when this changes
 */
export function useReading<Value>(
  read: () => Promise<Value>,
  subject: readonly unknown[],
  revision?: string | number,
): Reading<Value> {
  const view = useView();
  const { caller } = view;
  const freshness = useFreshness();
  const key = JSON.stringify(subject);
  const [reading, setReading] = useState<Outcome<Value> & { key?: string }>({});
  const latest = useRef({ read, revision, view });
  latest.current = { read, revision, view };
  const wake = useRef<() => void>(undefined);
  useEffect(() => {
    let isWanted = true;
    let isBusy = false;
    let known: typeof revision;
    const poll = async (): Promise<void> => {
      const wanted = latest.current.revision;
      if (isBusy) return;
      if (wanted !== undefined && wanted === known) return confirm(freshness, latest.current.view.readAtMs);
      isBusy = true;
      const startMs = Date.now();
      const result = await latest.current.read().then(
        (value) => ({ value }),
        (thrown: unknown) => ({ failure: { thrown } }),
      );
      isBusy = false;
      known = "value" in result ? wanted : undefined;
      if (!isWanted) return;
      freshness.atMs = "value" in result ? startMs : undefined;
      setReading({ ...result, key });
    };
    wake.current = () => void poll();
    wake.current();
    const timer = setInterval(() => void (document.hidden || latest.current.view.isPaused || poll()), TICK_MS);
    return () => {
      isWanted = false;
      clearInterval(timer);
    };
  }, [key, caller]);
  useEffect(() => wake.current?.(), [revision]);
  return reading.key === key ? explained(reading, view) : {};
}

/**
 * Returns the last good value during a failed read, so that the page does not lose the user's search. The page must
 * then show that the value is outdated.
 */
export function useLastValue<Value>({ value }: Reading<Value>): Value | undefined {
  const last = useRef(value);
  return (last.current = value ?? last.current);
}

/**
 * A value for a read's `revision` that changes every `intervalMs` and after each user action. While the user has frozen
 * the view, only actions change it.
 */
export function useInterval(intervalMs: number): string {
  return `${Math.floor((useView().history.at(-1)?.atMs ?? 0) / intervalMs)} ${useContext(ActionCount)}`;
}

type PointerHandlers = Record<
  "onMouseEnter" | "onMouseLeave" | "onFocusIn" | "onFocusOut",
  (event: { currentTarget: Element }) => void
>;

/** Whether the mouse or the keyboard's focus is in the element that gets these handlers. */
export function usePointed(): [isPointed: boolean, handlers: PointerHandlers] {
  const [isPointed, setPointed] = useState(false);
  const update = ({ currentTarget }: { currentTarget: Element }): void =>
    setPointed(currentTarget.matches(":hover, :has(:focus-visible)") && !matchMedia("(hover: none)").matches);
  return [isPointed, { onMouseEnter: update, onMouseLeave: update, onFocusIn: update, onFocusOut: update }];
}

interface TypedSearch {
  readonly typed: string;
  readonly setTyped: (text: string) => void;
  /** Searches at once, even if the text has not changed. */
  readonly submit: () => void;
}

/** The state of a search box whose text the URL holds. Calls `onSearch` when typing pauses. */
export function useTypedSearch(text: string, onSearch: (text: string) => void): TypedSearch {
  const [typed, setTyped] = useState(text);
  const submitted = useRef(text);
  const search = useRef(onSearch);
  search.current = onSearch;
  const submit = (): void => search.current((submitted.current = typed));
  // A link or the Back button can change the search too.
  useEffect(() => void (text === submitted.current || setTyped((submitted.current = text))), [text]);
  useEffect(() => {
    const timer = setTimeout(() => typed === submitted.current || submit(), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  return { typed, setTyped, submit };
}

export function useEvent(target: EventTarget, type: string, listener: (event: Event) => void): void {
  useEffect(() => {
    target.addEventListener(type, listener);
    return () => target.removeEventListener(type, listener);
  }, [target, type, listener]);
}
