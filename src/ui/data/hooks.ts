import { createContext } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { assert } from "../../core/kernel/assert.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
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
  const { caller, isPaused } = useView();
  const key = JSON.stringify(subject);
  const [reading, setReading] = useState<Reading<Value> & { key?: string }>({});
  const latest = useRef({ read, revision, isPaused });
  latest.current = { read, revision, isPaused };
  const wake = useRef<() => void>(undefined);
  useEffect(() => {
    let isWanted = true;
    let isBusy = false;
    let known: typeof revision;
    const poll = async (): Promise<void> => {
      const wanted = latest.current.revision;
      if (isBusy || (wanted !== undefined && wanted === known)) return;
      isBusy = true;
      const result = await latest.current.read().then(
        (value) => ({ value }),
        (error: unknown) => ({ error: messageOf(error) }),
      );
      isBusy = false;
      known = "value" in result ? wanted : undefined;
      if (isWanted) setReading({ ...result, key });
    };
    wake.current = () => void poll();
    wake.current();
    const timer = setInterval(() => void (document.hidden || latest.current.isPaused || poll()), TICK_MS);
    return () => {
      isWanted = false;
      clearInterval(timer);
    };
  }, [key, caller]);
  useEffect(() => wake.current?.(), [revision]);
  return reading.key === key ? reading : {};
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
