import type { ClientOperation, ClientRequest } from "./client-operation.ts";

/** Facts about one session, collected from the whole history before the search. */
export interface SessionFacts {
  /** The name that reads show for the session, if that name is known and never changes. */
  shown: string | undefined;
  /** The earliest time at which the session may expire. */
  untilUs: number;
  /** Locks that the session may have held. */
  readonly locks: Set<string>;
  /** Semaphores of which the session may have held permits. */
  readonly semaphores: Set<string>;
}

export function sessionFacts(operations: readonly ClientOperation<unknown>[]): ReadonlyMap<string, SessionFacts> {
  const facts = new Map<string, SessionFacts>();
  for (const [session, ofOne] of Map.groupBy(operations, ({ input }) => sessionOf(input))) {
    if (session !== undefined) facts.set(session, factsOf(ofOne));
  }
  return facts;
}

function factsOf(operations: readonly ClientOperation<unknown>[]): SessionFacts {
  const facts: SessionFacts = {
    shown: undefined,
    untilUs: Number.NEGATIVE_INFINITY,
    locks: new Set(),
    semaphores: new Set(),
  };
  const openings = operations.flatMap(({ input }) => (input.type === "openSession" ? [input] : []));
  for (const { input, output, invokedUs } of operations) {
    if (input.type === "acquire" && output?.type !== "refused") facts.locks.add(input.lock);
    if (input.type === "acquirePermits" && output?.type !== "refused") facts.semaphores.add(input.semaphore);
    // An id that was opened twice may name two sessions, so its renewals do not guarantee one lease.
    if (openings.length > 1) continue;
    const grant = output?.type === "granted" || output?.type === "permitsGranted" ? output : undefined;
    if (grant !== undefined) facts.shown = grant.shown;
    const [opening] = openings;
    if (opening === undefined) continue;
    const isRelease = input.type === "release" || input.type === "releasePermits";
    const renews = output?.type === "done" ? !isRelease : grant !== undefined;
    if (renews) facts.untilUs = Math.max(facts.untilUs, invokedUs + opening.leaseUs);
  }
  return facts;
}

/** The session that the request belongs to, if any. */
export function sessionOf(input: ClientRequest): string | undefined {
  switch (input.type) {
    case "openSession":
    case "renewSession":
    case "closeSession":
      return input.session;
    case "acquire":
    case "release":
    case "acquirePermits":
    case "releasePermits":
      return input.principal?.startsWith("session:") === true ? input.principal.slice("session:".length) : undefined;
    default:
      return undefined;
  }
}
