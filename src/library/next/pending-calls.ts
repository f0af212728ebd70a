// Next.js shares a call of a "use cache" function within a request and between simultaneous ones, and only the first
// caller asks the handler. This module watches the others. docs/internals/next.md explains why.

/** The place from which a render calls a function or reads data. */
export interface Caller {
  readonly pathTags: readonly string[];
  /** The caller is inside a cached function, for which further requests may be waiting. */
  readonly isNested: boolean;
}

/** A call that a render has made or joined. */
export interface EndedCall {
  /** Next.js's promise of the result. */
  readonly result: unknown;
  /** Whether another cached function has waited for this call. */
  readonly isNested: boolean;
}

/** For each running call, the renders that wait for it. */
const waiting = new Map<string, Map<PendingCalls, Caller>>();

/**
 * Replaces Next.js's map of a render's running `"use cache"` calls, in order to observe them. Next.js adds a call
 * before it joins the same call of another request, and deletes it when it ends.
 */
export class PendingCalls extends Map<string, unknown> {
  /** A forced render and a nested call can repeat a call, which then appears several times. */
  readonly ended: EndedCall[] = [];
  /** How often each call has ended. */
  private readonly ends = new Map<string, number>();

  constructor(private readonly currentCaller: () => Caller) {
    super();
  }

  /**
   * Next.js calls this before each call of a cached function. A call from inside another cached function must not reuse
   * the render's earlier result, which may be stale, or too old for the path of another waiting request. Next.js's own
   * cache does not reuse it either.
   */
  override get(call: string): unknown {
    const caller = this.currentCaller();
    const running = super.get(call);
    if (!caller.isNested) return running;
    if (running !== undefined) {
      waiting.get(call)?.set(this, caller);
      return running;
    }
    const isForOtherPath = (): boolean => pathsWaitingFor(this.keys()).some((tag) => !caller.pathTags.includes(tag));
    // Limit the repeats, because during an outage each one runs the function. One repeat replaces a stale result, and a
    // second is allowed if a request for another path is waiting.
    const ends = this.ends.get(call);
    // Unlike undefined, null makes Next.js ask the handler instead of reusing the finished call.
    return ends === 1 || (ends === 2 && isForOtherPath()) ? null : undefined;
  }

  override set(call: string, result: unknown): this {
    waiting.set(call, (waiting.get(call) ?? new Map<PendingCalls, Caller>()).set(this, this.currentCaller()));
    return super.set(call, result);
  }

  override delete(call: string): boolean {
    // After a Server Action, two callers can both discard an outdated result and make the call. Each then deletes the
    // call from this map, so it may be gone already.
    if (!this.has(call)) return false;
    const renders = waiting.get(call);
    this.ended.push({ result: super.get(call), isNested: renders?.get(this)?.isNested ?? false });
    this.ends.set(call, (this.ends.get(call) ?? 0) + 1);
    if (renders?.delete(this) && renders.size === 0) waiting.delete(call);
    return super.delete(call);
  }

  /** Next.js appends a hash and the root parameters to a call's key before it asks the handler. */
  callOf(handlerKey: string): string | undefined {
    for (const call of this.keys()) if (handlerKey.startsWith(call)) return call;
    return undefined;
  }
}

/** @returns the path tags of all renders that wait for these calls, directly or through other functions */
export function pathsWaitingFor(calls: Iterable<string>): string[] {
  const reached = new Set(calls);
  const nested = new Set<PendingCalls>();
  const tags = new Set<string>();
  for (const call of reached) {
    for (const [render, { pathTags, isNested }] of waiting.get(call) ?? []) {
      for (const tag of pathTags) tags.add(tag);
      if (!isNested || nested.has(render)) continue;
      nested.add(render);
      // Next.js does not tell which function encloses the call, so all running calls of that render count.
      for (const outer of render.keys()) reached.add(outer);
    }
  }
  return [...tags];
}
