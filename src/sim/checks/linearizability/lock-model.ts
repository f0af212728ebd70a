import { unreachable } from "../../../core/kernel/assert.ts";
import { type Held, holdOf, isAnonymousOf, isDue } from "./holds.ts";
import { grant, grantUnknown } from "./lock-grants.ts";
import { shownBy } from "./lock-reads.ts";
import type { LockInput, LockOperation, LockOutput, LockRelease } from "./lock-operation.ts";
import { refuse } from "./lock-refusals.ts";
import { afterSession, keepOnly, type LockState, neverHeld, without, withToken } from "./lock-state.ts";
import type { Model } from "./model.ts";

/**
 * One lock with leases and tokens, as clients see it (rules L1, L2, L5). A hold may expire at any time after its lease
 * ends. The model keeps it until an answer shows that it is gone, which forbids nothing that an earlier expiry would
 * allow.
 *
 * Not modelled: the wait queue, whether a reported deadlock is real, which of a node's holds an anonymous release ends,
 * and which waiter a release grants.
 */
export const lockModel: Model<LockState, LockInput, LockOutput> = {
  initial: neverHeld,
  step(state, { input, output }, nowUs) {
    switch (input.type) {
      case "acquire":
        if (output === undefined) return grantUnknown(state, input, nowUs);
        if (output.type === "granted") return grant(state, input, output, nowUs);
        break;
      case "release":
        if (output === undefined || output.type === "done") return released(state, input, nowUs);
        break;
      case "endSession":
        if (output === undefined) return afterSession(state, input.principal, undefined, nowUs);
        if (output.type === "ended") return afterSession(state, input.principal, output.held, nowUs);
        break;
      case "read":
        return output?.type === "shown" ? shownBy(state, output, nowUs) : [];
      default:
        return unreachable(input);
    }
    return output.type === "refused" ? refuse(state, input, output.code, output.highest, nowUs) : [];
  },
  key({ mode, token, highest, holds }, nowUs) {
    let key = `${mode} ${token} ${highest}`;
    for (const hold of holds) key += ` ${hold.principal}@${isDue(hold, nowUs) ? "due" : hold.untilUs}`;
    return key;
  },
  observes: ({ output }) => output?.type === "refused" || output?.type === "shown",
  show({ mode, token, highest, holds }) {
    if (mode === undefined) return `free, highest token ${highest}`;
    const held = holds.map(({ principal, untilUs }) => `${principal} until at least ${ms(untilUs)}`);
    return `${mode}, token ${token ?? `above ${highest}`}: ${held.join(", ")}`;
  },
  tell: (operation) => `${asked(operation.input)}: ${answered(operation)}`,
};

function released(state: LockState, { principal, token, shown }: LockRelease, nowUs: number): readonly LockState[] {
  const named = token === undefined ? state : withToken(state, token);
  if (named === undefined) return [];
  if (principal === undefined) {
    const anonymous = named.holds.filter((hold) => isAnonymousOf(hold, shown)).map((hold) => without(named, hold));
    // A release that names only a token needs a sole holder, so all other leases must have expired.
    const isOnly = (hold: Held): boolean => named.holds.every((other) => other === hold || isDue(other, nowUs));
    const isNamed = token !== undefined && named.holds.some((hold) => !isAnonymousOf(hold, shown) && isOnly(hold));
    return isNamed ? [...anonymous, keepOnly(named, [])] : anonymous;
  }
  const hold = holdOf(named, principal);
  return hold === undefined ? [] : [without(named, hold)];
}

function asked(input: LockInput): string {
  switch (input.type) {
    case "read":
      return "a read";
    case "acquire":
      return `${input.principal} acquires ${input.mode}, at least until ${ms(input.untilUs)}`;
    case "release":
      return `${input.principal ?? input.shown} releases ${input.token ?? "without a token"}`;
    case "endSession":
      return `${input.principal} ends`;
    default:
      return unreachable(input);
  }
}

function answered({ output }: LockOperation): string {
  if (output === undefined) return "unknown outcome";
  switch (output.type) {
    case "granted":
      return `granted ${output.mode}, token ${output.token}`;
    case "refused":
      return output.highest === undefined ? output.code : `${output.code}, the token is ${output.highest}`;
    case "shown":
      return output.mode === undefined
        ? "free"
        : `${output.mode} by ${output.owners.join(", ")}, token ${output.token}`;
    default:
      return output.type;
  }
}

export function ms(us: number): string {
  return Number.isFinite(us) ? `${(us / 1_000).toFixed(1)} ms` : "any time";
}
