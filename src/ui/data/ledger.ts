/** Pages through the ledger's entries, the newest first, and searches them in the browser. */
import { encodeUtf8 } from "../../core/kernel/utf8.ts";
import { Matcher } from "../../core/search/matcher.ts";
import type { Caller } from "../../library/client/caller.ts";
import type { MufakatError } from "../../library/client/errors.ts";
import type { Output } from "../../library/client/operations.ts";
import { HISTORY_READ } from "./feed.ts";

export type Entry = Output<"ledger.entries">["entries"][number];

const PAGE_ENTRIES = 10;
/** An entry can have 64 KiB, so a request takes far fewer than the node allows. */
const STEP_ENTRIES = 100;
/** A page ends after this many entries even if it is not full. The next page goes on from there. */
const MAX_SCANNED = 10_000;

export interface EntryQuery {
  /** The newest entry to examine. */
  readonly from: number;
  /** Text in the operation or in the client's name. An empty text matches all entries. */
  readonly text: string;
  readonly hasAudit: boolean;
}

export interface EntryPage {
  readonly entries: readonly Entry[];
  /** The `from` of the next page, or 0 if this page reaches the ledger's start. */
  readonly next: number;
}

export function submitterOf(entry: Entry): string {
  return entry.client ?? entry.public_key ?? entry.node;
}

/** @returns undefined unless the text is an entry's number, such as `1,234` or `#7` */
export function entryNumberOf(typed = ""): number | undefined {
  const digits = /^#?(\d[\d,]{0,14})$/.exec(typed.trim())?.[1];
  return digits === undefined ? undefined : Number(digits.replaceAll(",", ""));
}

export async function* findEntries(caller: Caller, { from, text, hasAudit }: EntryQuery): AsyncIterable<EntryPage> {
  const { validators } = hasAudit ? { validators: [] } : await caller.call("ledger.validators", {}, HISTORY_READ);
  // Each node anchors its audit log in the ledger. Only its signature tells such an entry from a client's.
  const isAudit = ({ operation, public_key: key }: Entry): boolean =>
    operation.text.startsWith('{"audit":') && validators.some((each) => each.public_key === key);
  const unset = { text: undefined, field: undefined, error: undefined, errorGroup: undefined };
  const matcher = new Matcher({ ...unset, sinceMs: undefined, untilMs: undefined, anywhere: text || undefined });
  const matches = (entry: Entry): boolean =>
    !isAudit(entry) &&
    (matcher.occursInName(submitterOf(entry)) || matcher.occursInData(encodeUtf8(entry.operation.text)));
  const found: Entry[] = [];
  let next = from;
  do {
    const start = Math.max(1, next - (next === from ? 2 * PAGE_ENTRIES : STEP_ENTRIES) + 1);
    found.push(...(await readRange(caller, start, next)).filter(matches).reverse());
    next = found[PAGE_ENTRIES]?.sequence ?? start - 1;
    yield { entries: found.slice(0, PAGE_ENTRIES), next };
  } while (next > 0 && found.length <= PAGE_ENTRIES && from - next < MAX_SCANNED);
}

/** Leaves out the entries of an earlier ledger that is lost. A reply ends where such a ledger does. */
export async function readRange(caller: Caller, first: number, last: number): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (let from = first; from <= last;) {
    try {
      const reply = await caller.call("ledger.entries", { from, limit: last - from + 1 }, HISTORY_READ);
      entries.push(...reply.entries);
      if (reply.entries.length === 0) break;
      from += reply.entries.length;
    } catch (error) {
      const lostTo = (error as MufakatError).details?.["lost_to"];
      if (typeof lostTo !== "number") throw error;
      from = lostTo + 1;
    }
  }
  return entries;
}
