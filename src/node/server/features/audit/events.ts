/** Turns administrative acts and denied requests into audit events. */
import { nodeLimits } from "../../../limits.ts";
import type { AdministrativeAct, Denial } from "../../plumbing/access/observer.ts";
import { type AuditEvent, type DenialSum, Detail } from "./line.ts";

export function actEvent(act: AdministrativeAct, time: string): AuditEvent {
  const { tokenId, label, address, operation, input, output, result } = act;
  const fields = [input, output].flatMap((part): [string, unknown][] => Object.entries(part ?? {}));
  const recorded = fields.flatMap(([name, value]) => {
    const detail = Detail.safeParse(name === "locks" ? lockNames(value) : value).data;
    return detail === undefined ? [] : [[name, detail] as const];
  });
  return {
    time,
    type: "act",
    token_id: tokenId,
    label,
    address,
    operation,
    details: Object.fromEntries(recorded),
    result,
  };
}

function lockNames(locks: unknown): unknown {
  return Array.isArray(locks)
    ? locks.map((lock: { name?: string; lock_name?: string }) => lock.name ?? lock.lock_name)
    : undefined;
}

/** Sums denials by token, address, operation and reason. Combinations beyond the limit count only towards the total. */
export class DenialSums {
  private readonly sums = new Map<string, DenialSum>();
  private total = 0;

  add({ tokenId, address, operation, reason }: Denial): void {
    this.total++;
    const key = `${tokenId} ${address} ${operation} ${reason}`;
    const sum = this.sums.get(key);
    // Half of the entries are reserved for valid tokens, so that a flood of requests without a token cannot hide the
    // misuse of a token.
    const places = tokenId === undefined ? nodeLimits.maxAuditDenialSums / 2 : nodeLimits.maxAuditDenialSums;
    if (sum !== undefined) sum.count++;
    else if (this.sums.size < places) this.sums.set(key, { token_id: tokenId, address, operation, reason, count: 1 });
  }

  /** Returns the sums, if there are any, and resets them. */
  take(time: string): AuditEvent | undefined {
    if (this.total === 0) return undefined;
    const event: AuditEvent = { time, type: "denials", total: this.total, sums: [...this.sums.values()] };
    this.sums.clear();
    this.total = 0;
    return event;
  }
}
