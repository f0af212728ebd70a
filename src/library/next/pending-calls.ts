// Simultaneous requests share a call of a "use cache" function, and only the first asks the handler. After a
// `revalidatePath`, its read has to check the paths of the others too. docs/internals/next.md explains why.

/** The place from which a render calls a function or reads data. */
export interface Caller {
  readonly pathTags: readonly string[];
  /** It is inside a cached function, for which further requests may be waiting. */
  readonly isNested: boolean;
}

/** For each running call, the renders that wait for it. */
const waiting = new Map<string, Map<PendingCalls, Caller>>();

/** Next.js's list of a render's running calls. Next.js adds a call before it joins another request, and deletes it at its end. */
export class PendingCalls extends Map<string, unknown> {
  /** How often each call has ended. */
  private readonly ends = new Map<string, number>();

  constructor(private readonly currentCaller: () => Caller) {
    super();
  }

  /** Next.js asks before each call. Within a function, the render's own earlier result could reach another path unchecked. */
  override get(call: string): unknown {
    const caller = this.currentCaller();
    const running = super.get(call);
    if (!caller.isNested) return running;
    if (running !== undefined) {
      waiting.get(call)?.set(this, caller);
      return running;
    }
    // A call is repeated only once, because each repeat is a load while the cache is down.
    if (this.ends.get(call) !== 1) return undefined;
    // Unlike undefined, null makes Next.js ask the handler instead of reusing the finished call.
    return pathsWaitingFor(this.keys()).every((tag) => caller.pathTags.includes(tag)) ? undefined : null;
  }

  override set(call: string, result: unknown): this {
    waiting.set(call, (waiting.get(call) ?? new Map<PendingCalls, Caller>()).set(this, this.currentCaller()));
    return super.set(call, result);
  }

  override delete(call: string): boolean {
    this.ends.set(call, (this.ends.get(call) ?? 0) + 1);
    const renders = waiting.get(call);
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
