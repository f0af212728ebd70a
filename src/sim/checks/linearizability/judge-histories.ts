import type { ClientOperation } from "./client-operation.ts";
import { fenceModel } from "./fence-model.ts";
import { lockModel } from "./lock-model.ts";
import type { Model } from "./model.ts";
import { type Part, Partition } from "./partition.ts";
import { type Contradiction, linearize, type SearchResult } from "./search.ts";
import { semaphoreModel } from "./semaphore-model.ts";
import { sessionModel } from "./session-model.ts";
import { check } from "../violation.ts";

/** The verdict on one object's history. */
export interface Judgement<Source> {
  /** The object's kind and name, such as `lock x`, `semaphore p`, `session s` or `fence r`. */
  readonly object: string;
  readonly verdict: SearchResult<unknown, unknown>["verdict"];
  readonly operations: number;
  readonly steps: number;
  /** For a violation: the contradiction as lines of text, and the operations involved. */
  readonly explanation: readonly string[];
  readonly sources: readonly Source[];
}

/** How many operations an explanation lists. */
const SHOWN_LAST = 12;
const SHOWN_PENDING = 12;
/** The simulator's search budget per object: about 0.1 s, hundreds of times what a typical run needs in total. */
const MAX_STEPS = 100_000;

/**
 * Checks that clients saw a linearizable history of every object (rule H1).
 *
 * @returns the number of objects left undecided because the budget ran out
 * @throws {Violation}
 */
export function checkLinearizability(operations: readonly ClientOperation<unknown>[]): number {
  let undecided = 0;
  for (const { object, verdict, explanation } of judgeLinearizability(operations, MAX_STEPS)) {
    check(verdict !== "violation", "linearizability", () => `${object}: ${explanation.join("\n")}`);
    if (verdict === "undecided") undecided++;
  }
  return undecided;
}

/**
 * Checks whether a history of locks, semaphores, sessions and fences is linearizable, object by object (rule H1).
 *
 * @param maxSteps search budget per object; an object that needs more is undecided
 */
export function judgeLinearizability<Source>(
  operations: readonly ClientOperation<Source>[],
  maxSteps: number,
): Judgement<Source>[] {
  const { locks, semaphores, sessions, fences } = new Partition(operations);
  return [
    ...judgeParts("lock", lockModel, locks, maxSteps),
    ...judgeParts("semaphore", semaphoreModel, semaphores, maxSteps),
    ...judgeParts("session", sessionModel, sessions, maxSteps),
    ...judgeParts("fence", fenceModel, fences, maxSteps),
  ];
}

/** Judges the history of each object of one kind. */
export function judgeParts<State, Input, Output, Source>(
  kind: string,
  model: Model<State, Input, Output>,
  parts: ReadonlyMap<string, Part<Input, Output, Source>>,
  maxSteps: number,
): Judgement<Source>[] {
  return [...parts].map(([name, part]) => {
    const found = linearize(model, part, maxSteps);
    const { verdict, steps } = found;
    const known = { object: `${kind} ${name}`, verdict, steps, operations: part.length };
    if (found.verdict !== "violation") return { ...known, explanation: [], sources: [] };
    const { contradiction } = found;
    return { ...known, explanation: explain(model, contradiction), sources: sourcesOf(contradiction) };
  });
}

/**
 * Describes the operation that cannot be linearized, the end of the longest linearization, and the other operations in
 * flight.
 */
export function explain<State, Input, Output, Op extends Part<Input, Output, unknown>[number]>(
  model: Model<State, Input, Output>,
  { stuck, linearization, state, pending }: Contradiction<State, Op>,
): string[] {
  const line = (operation: Op): string => `  ${times(operation)} ${model.tell(operation)}`;
  const last = linearization.slice(-SHOWN_LAST);
  return [
    "this cannot be linearized:",
    line(stuck),
    `the longest linearization before it has ${linearization.length} operations and ends with`,
    ...last.map(line),
    `  → ${model.show(state)}`,
    ...(pending.length === 0 ? [] : ["also in flight:", ...pending.slice(0, SHOWN_PENDING).map(line)]),
    ...(pending.length > SHOWN_PENDING ? [`  … and ${pending.length - SHOWN_PENDING} more`] : []),
  ];
}

/** The source records of the operation that cannot be linearized, and of the last three that could. */
function sourcesOf<Source>({ stuck, linearization }: Contradiction<unknown, { readonly source: Source }>): Source[] {
  return [stuck, ...linearization.slice(-3).reverse()].map(({ source }) => source);
}

function times({ invokedUs, returnedUs }: { readonly invokedUs: number; readonly returnedUs: number }): string {
  const end = Number.isFinite(returnedUs) ? (returnedUs / 1_000).toFixed(1) : "";
  return `${(invokedUs / 1_000).toFixed(1)}–${end} ms`;
}
