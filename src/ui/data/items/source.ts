/** What the console needs to list, search and repair the items of one queue, whether they are jobs or messages. */
import type { Caller } from "../../../library/client/caller.ts";
import type { Input, Output } from "../../../library/client/operations.ts";

export type Role = "reader" | "writer" | "operator" | "admin";

export type Conditions = Pick<
  Input<"jobs.search">,
  "anywhere" | "id" | "name" | "field" | "value" | "error" | "error_group" | "since_ms" | "until_ms"
>;
export interface Filter extends Conditions {
  /** Undefined stands for all states. */
  readonly state?: string | undefined;
}

export interface Item {
  readonly id: string;
  readonly state: string;
  /** A job's version, by which the node refuses an action if the job has changed since it was shown. */
  readonly version?: string | undefined;
  readonly name?: string;
  /** The item's data, as JSON text. */
  readonly data: string;
  readonly reason?: string | undefined;
  /** The most relevant time for the item's state, with a word for the event, such as `started` or `due`. */
  readonly time: readonly [event: string, atMs: number | undefined];
  readonly attempts: string;
  readonly percent?: number | undefined;
}

export type Seen = Pick<Item, "id" | "state" | "version">;

export type ErrorGroup = Output<"jobs.errors">["groups"][number];

/** The result of one request of a search that takes several. */
export interface Step {
  readonly scanned: number;
  readonly next?: string | undefined;
}

export interface BulkRequest {
  readonly after: string | undefined;
  readonly dry_run: boolean;
}

export interface BulkReply extends Step {
  readonly count: number;
  readonly skipped: number;
  /** The skipped jobs for which a parent waits. */
  readonly awaited?: number | undefined;
  readonly start?: string | undefined;
}

/** An action that applies to one item, to the selected ones and to all matches. */
export interface Verb {
  readonly label: string;
  readonly pastTense: string;
  readonly states: readonly string[];
  readonly consequence: string;
  readonly isDestructive: boolean;
  readonly one: {
    readonly needs: Role;
    /** Runs the action on one item. Fails if the item has changed since the user saw it. */
    run(caller: Caller, item: Seen): Promise<unknown>;
  };
  readonly matches: {
    /** Whether the action can apply to the matches of a search across all states. */
    readonly spansStates: boolean;
    /**
     * Whether the action may affect more items in this state than were counted beforehand. That happens if an item that
     * enters the state later can still fall within the range that the count's `start` cursor fixed.
     */
    canGrow?(state: string | undefined): boolean;
    /** Why the action may skip a match, as a phrase that follows "They". */
    readonly skipReason: string;
    run(caller: Caller, filter: Filter, request: BulkRequest): Promise<BulkReply>;
  };
}

/** A verb that only an item's own page offers. */
export type SingleVerb = Omit<Verb, "matches">;

export interface State {
  readonly state: string;
  readonly label: string;
  readonly tone: "good" | "warn" | "bad" | "accent" | "plain";
  readonly count: number;
  /** How a list of this state is sorted, as a phrase. */
  readonly order: string;
}

export interface ItemSource {
  readonly page: "jobs" | "queues";
  readonly queue: string;
  readonly noun: "job" | "message";
  readonly states: readonly State[];
  readonly failedState: string;
  /** Changes whenever an item may have moved. */
  readonly revision: string;
  /** Changes whenever the failed items have. Their number alone may not, because a retention can cap it. */
  readonly failedRevision: string;
  readonly verbs: readonly Verb[];
  /** Reads the queue's counts again. Those in `states` may be a second old, or much older while the view is frozen. */
  readAgain(caller: Caller): Promise<ItemSource>;
  find(caller: Caller, filter: Filter, after: string | undefined, limit: number): Promise<Step & { items: Item[] }>;
  errors(caller: Caller, filter: Filter, after: string | undefined): Promise<Step & { groups: readonly ErrorGroup[] }>;
}

/**
 * The options for one request of a search. The timeout is long, because the node may run other searches first. There is
 * no retry, because the page reads again anyway.
 */
export const SEARCH_STEP = { timeoutMs: 15_000, retryMs: 0 } as const;

export function hasConditions({ state: _, ...conditions }: Filter): boolean {
  return Object.values(conditions).some((value) => value !== undefined);
}

/**
 * The matches of a list that a verb takes, or undefined if it takes none. Among all states, a verb that cannot span them
 * takes the failed items. So does the node's removal by error, because other items that had the error may yet succeed.
 */
export function matchesFor(verb: Verb, source: ItemSource, filter: Filter): Filter | undefined {
  const isSpanning = verb.matches.spansStates && filter.error === undefined && filter.error_group === undefined;
  if (filter.state === undefined && !hasConditions(filter)) return undefined;
  if (filter.state === undefined && isSpanning) return filter;
  const state = filter.state ?? source.failedState;
  return verb.states.includes(state) ? { ...filter, state } : undefined;
}

/** The number of items in a state, or in all of them. */
export function countIn({ states }: ItemSource, state: string | undefined): number {
  return states.reduce((total, each) => total + ((state ?? each.state) === each.state ? each.count : 0), 0);
}
