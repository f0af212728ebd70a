import type { Subsystem } from "../../../../api/operation.ts";
import { RANKED_ROLES, type RankedRole } from "../../../../core/control/roles.ts";
import type { AccessToken } from "../../../../core/control/access/table.ts";
import { TokenQuota } from "./token-quota.ts";

/** The single name `start`, or all names that begin with `start`. */
export interface NameRange {
  readonly start: string;
  readonly isPrefix: boolean;
}

const EVERYTHING: readonly NameRange[] = [{ start: "", isPrefix: true }];

/** A token as one node checks it: its parsed grants, its rate limit and its quota of this node's resources. */
export class Rights {
  isRevoked = false;
  readonly quota: TokenQuota = new TokenQuota();
  readonly isRestricted: boolean;
  /**
   * The token's label, role and grants. It is the same for a token and its replacement, so both get the same namespace:
   * see `access/namespaces.ts`.
   */
  readonly identity: string;
  private readonly ranges = new Map<string, NameRange[]>();
  /** A token bucket that holds one second of requests. */
  private budget = 0;
  private refilledAtMs = Number.NEGATIVE_INFINITY;

  constructor(readonly token: AccessToken) {
    this.isRestricted = token.allow.length > 0;
    this.identity = JSON.stringify([token.label, token.role, token.allow.toSorted()]);
    for (const [subsystem, grants] of Map.groupBy(token.allow, (grant) => grant.slice(0, grant.indexOf(":")))) {
      this.ranges.set(subsystem, disjointRanges(grants.map((grant) => grant.slice(subsystem.length + 1))));
    }
  }

  hasRole(role: RankedRole): boolean {
    const own = this.token.role;
    return own !== "backup" && RANKED_ROLES.indexOf(own) >= RANKED_ROLES.indexOf(role);
  }

  /** The granted names, sorted and without overlap. */
  rangesOf(subsystem: Subsystem): readonly NameRange[] {
    return this.isRestricted ? (this.ranges.get(subsystem) ?? []) : EVERYTHING;
  }

  /** @param name omit it to ask for all names */
  allows(subsystem: Subsystem, name: string = ""): boolean {
    return this.rangesOf(subsystem).some((range) => covers(range, name));
  }

  /** Counts a request. @returns false if it exceeds the rate */
  spend(nowMs: number): boolean {
    const { rate } = this.token;
    if (rate === 0) return true;
    this.budget = Math.min(rate, this.budget + ((nowMs - this.refilledAtMs) * rate) / 1000);
    this.refilledAtMs = nowMs;
    if (this.budget < 1) return false;
    this.budget -= 1;
    return true;
  }
}

export function covers({ start, isPrefix }: NameRange, name: string): boolean {
  return isPrefix ? name.startsWith(start) : name === start;
}

function disjointRanges(patterns: readonly string[]): NameRange[] {
  const all = [...new Set(patterns)].map((text) => ({ start: text.replace(/\*$/, ""), isPrefix: text.endsWith("*") }));
  return all
    .filter((range) => !all.some((other) => other !== range && other.isPrefix && covers(other, range.start)))
    .sort((a, b) => (a.start < b.start ? -1 : 1));
}
