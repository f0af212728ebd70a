import type { TraceLine } from "./trace.ts";

/** This many lines at the end of the trace are always included. */
const LAST_LINES = 4;
/** The maximum number of lines, which keeps a report readable. */
const MOST_LINES = 40;

/** The subjects that a violation's message names. */
interface Subjects {
  readonly nodes: ReadonlySet<number>;
  readonly terms: ReadonlySet<number>;
  readonly indexes: ReadonlySet<number>;
  /** Names of locks, semaphores, sessions and owners. */
  readonly names: readonly string[];
  /** Queue message numbers. */
  readonly messages: ReadonlySet<number>;
}

/**
 * Filters a trace down to the faults and the entries, terms, locks and nodes that a violation names. Returns the newest
 * matches, oldest first.
 *
 * @param message the violation's message; `subjectsOf` parses it for phrases such as `node2`, `term 3` and `entry 7`
 */
export function relevantEvents(lines: readonly TraceLine[], message: string): TraceLine[] {
  const subjects = subjectsOf(message);
  const relevant = lines.filter((line, i) => i >= lines.length - LAST_LINES || touches(line, subjects));
  return relevant.slice(-MOST_LINES);
}

function subjectsOf(message: string): Subjects {
  const numbers = (pattern: RegExp): Set<number> => {
    return new Set([...message.matchAll(pattern)].map(([, number]) => Number(number)));
  };
  const entries = [...message.matchAll(/\b(\d+)\/(\d+)\b/g)];
  const words = message.matchAll(/\b(?:lock|pool|session|owner|key|probe)[-/][\w/-]+/g);
  return {
    nodes: numbers(/\bnode(\d+)\b/g),
    terms: new Set([...numbers(/\bterm (\d+)/g), ...entries.map(([, term]) => Number(term))]),
    indexes: new Set([
      ...numbers(/\b(?:entry|index|at|acknowledges|applied|up to) (\d+)\b/g),
      ...entries.map(([, , index]) => Number(index)),
    ]),
    names: [...new Set([...words].map(([name]) => name))],
    messages: numbers(/\bmessage (\d+)/g),
  };
}

function touches({ node, what, detail }: TraceLine, subjects: Subjects): boolean {
  const { nodes, names, terms, indexes, messages } = subjects;
  const isMessage = what.startsWith("→");
  if (!isMessage && !what.startsWith("client") && !what.startsWith("consumer")) {
    // Crashes, partitions, elections and the like. Snapshots are frequent, so show them only if an entry is named.
    if (what.startsWith("snapshot") && indexes.size === 0) return false;
    return node === 0 || nodes.size === 0 || nodes.has(node);
  }
  if (isMessage && isRaft(detail)) {
    const told = entriesOf(detail);
    if (told === undefined) return terms.has(detail.term) && isAmong(nodes, detail);
    return [...indexes].some((index) => told.first <= index && index <= told.last) && isAmong(nodes, detail);
  }
  if (detail === undefined || (names.length === 0 && messages.size === 0)) return false;
  const text = JSON.stringify(detail);
  if ([...messages].some((number) => text.includes(`"message":${number},`))) return true;
  return names.some((name) => text.includes(`"${name}"`));
}

interface RaftDetail {
  readonly type: string;
  readonly from: number;
  readonly to: number;
  readonly term: number;
  readonly index?: number;
  readonly prevIndex?: number;
  readonly entries?: readonly unknown[];
}

function isRaft(detail: unknown): detail is RaftDetail {
  return typeof detail === "object" && detail !== null && "term" in detail && "from" in detail;
}

function isAmong(nodes: ReadonlySet<number>, { from, to }: RaftDetail): boolean {
  return nodes.size === 0 || nodes.has(from) || nodes.has(to);
}

/** The range of entries that the message carries or acknowledges, if any. */
function entriesOf({ prevIndex, entries, index }: RaftDetail): { first: number; last: number } | undefined {
  if (prevIndex !== undefined) return { first: prevIndex, last: prevIndex + (entries?.length ?? 0) };
  return index === undefined ? undefined : { first: index, last: index };
}
