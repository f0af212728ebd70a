import { type Holds, numberOf, principalOf } from "../holds.ts";
import type { Fields } from "../history.ts";
import { wantedBy } from "../multi-locks.ts";
import type { TortureRequest } from "../requests.ts";
import { type Check, type Violation, violation } from "./violation.ts";

/** A multi-lock is granted completely or not at all (rule L6). */
export const checkMultiLocks: Check = ({ holds }) => {
  const requests = holds.requests.filter(({ operation }) => operation === "locks.acquireAll");
  const wrong = requests.filter(({ outcome }) => outcome === "ok").flatMap(incomplete);
  const sole = soleMultiLocks(holds, requests);
  const lists = holds.requests.filter(
    ({ operation, outcome, input, output }) =>
      operation === "locks.list" && outcome === "ok" && Object.keys(input).length === 0 && output["next"] === undefined,
  );
  return [...wrong, ...lists.flatMap((read) => halves(read, sole, holds))];
};

const RULE = "several locks are granted all or none";

/** Finds a grant whose locks differ from the requested ones. */
function incomplete(request: TortureRequest): Violation[] {
  const given = request.output["locks"] as readonly Fields[];
  const wanted = wantedBy(request);
  const fits = wanted.every(({ name, lock_type = "exclusive" }, i) => {
    // An exclusive holder that requests shared stays exclusive.
    const mode = given[i]?.["lock_type"];
    return given[i]?.["lock_name"] === name && (mode === lock_type || mode === "exclusive");
  });
  if (fits && given.length === wanted.length) return [];
  const names = given.map(({ lock_name }) => String(lock_name));
  return [violation(RULE, `granted ${names.join(", ")} for ${wanted.map(({ name }) => name).join(", ")}`, request)];
}

/** By owner: multi-lock requests that are the owner's only acquire of those locks. */
function soleMultiLocks(holds: Holds, requests: readonly TortureRequest[]): Map<string, TortureRequest> {
  const sole = new Map<string, TortureRequest>();
  for (const request of requests) {
    const { owner } = request.input;
    if (typeof owner !== "string") continue;
    const alone = wantedBy(request).every(({ name }) => holds.of(name, `owner:${owner}`).acquires.length === 1);
    if (alone) sole.set(owner, request);
  }
  return sole;
}

/** Finds owners that a list shows with only part of their multi-lock. */
function halves(read: TortureRequest, sole: ReadonlyMap<string, TortureRequest>, holds: Holds): Violation[] {
  const locks = read.output["locks"] as Readonly<Record<string, Fields>>;
  const held = new Map<string, string[]>();
  for (const [name, state] of Object.entries(locks)) {
    for (const owner of state["owners"] as readonly string[]) {
      const multiLock = sole.get(owner);
      if (multiLock === undefined || !wantedBy(multiLock).some((wanted) => wanted.name === name)) continue;
      held.set(owner, [...(held.get(owner) ?? []), name]);
    }
  }
  return [...held].flatMap(([owner, names]) => {
    const multiLock = sole.get(owner);
    if (multiLock === undefined || names.length === wantedBy(multiLock).length) return [];
    if (mayHaveEnded(multiLock, read, holds)) return [];
    const what = `${owner} is shown with only ${names.join(", ")} of ${wantedBy(multiLock)
      .map(({ name }) => name)
      .join(", ")}`;
    return [violation(RULE, what, multiLock, read)];
  });
}

/** True when one of the locks may have been released, or its lease may have ended, before the read was answered. */
function mayHaveEnded(multiLock: TortureRequest, read: TortureRequest, holds: Holds): boolean {
  const leaseUs = (numberOf(multiLock.input, "ttl") ?? 30) * 1e6;
  if (multiLock.invokedUs + leaseUs <= read.returnedUs) return true;
  return wantedBy(multiLock).some(({ name }) =>
    holds
      .of(name, principalOf(multiLock.input) ?? "")
      .releases.some(({ outcome, invokedUs }) => outcome !== "error" && invokedUs < read.returnedUs),
  );
}

/** A principal that holds nothing and has no other request waiting cannot close a cycle. */
export const checkNeedlessDeadlocks: Check = ({ holds }) => {
  const asked = holds.requests.filter(({ operation }) => operation.includes(".acquire"));
  const byPrincipal = Map.groupBy(asked, ({ input, attempts }) => principalOf(input) ?? `#${attempts[0]?.n}`);
  return [...byPrincipal.values()].flatMap((requests) =>
    requests.flatMap((request) => {
      const { answer, attempts, invokedUs } = request;
      if (answer?.code !== "deadlock" || attempts.length > 1) return [];
      const other = requests.some(
        (one) =>
          one !== request && one.invokedUs < answer.to_us && (one.outcome !== "error" || one.returnedUs > invokedUs),
      );
      return other
        ? []
        : [violation("only a holder can close a cycle", "the refused principal holds nothing", request)];
    }),
  );
};
