import { claimantOf, type PrincipalHistory, type Granted, type Holds, numberOf, principalOf } from "./holds.ts";
import type { TortureRequest } from "./requests.ts";

/** An acknowledged grant of permits. */
export interface PermitGrant extends Granted {
  readonly semaphore: string;
  readonly limit: number;
  readonly slots: readonly number[];
}

/** Indexes a history's semaphore operations by principal. */
export class PermitHolds {
  readonly grants: PermitGrant[] = [];
  /** By semaphore and principal. */
  readonly byPrincipal = new Map<string, PrincipalHistory<PermitGrant>>();
  private readonly ends = new Map<PermitGrant, number>();

  constructor(private readonly holds: Holds) {
    for (const request of holds.requests) this.take(request);
  }

  of(semaphore: string, principal: string): PrincipalHistory<PermitGrant> {
    const place = `${semaphore}\n${principal}`;
    let known = this.byPrincipal.get(place);
    if (known === undefined) {
      known = { acquires: [], releases: [], grants: [] };
      this.byPrincipal.set(place, known);
    }
    return known;
  }

  /** See `Holds.guaranteedUntilUs`. */
  guaranteedUntilUs(grant: PermitGrant): number {
    const known = this.ends.get(grant) ?? this.holds.leaseGuaranteeUs(grant, this.of(grant.semaphore, grant.principal));
    this.ends.set(grant, known);
    return known;
  }

  /** The first acknowledged grant of each hold, without re-entries. */
  distinct(): PermitGrant[] {
    const first = new Map<string, PermitGrant>();
    for (const grant of this.grants.toSorted((a, b) => a.returnedUs - b.returnedUs)) {
      const hold = `${grant.token} ${grant.semaphore}\n${grant.principal}`;
      if (!first.has(hold)) first.set(hold, grant);
    }
    return [...first.values()];
  }

  private take(request: TortureRequest): void {
    const { operation, input, outcome } = request;
    const semaphore = String(input["semaphore"]);
    if (operation === "semaphores.release") {
      const principal = principalOf(input);
      if (principal !== undefined) this.of(semaphore, principal).releases.push(request);
      return;
    }
    if (operation !== "semaphores.acquire") return;
    const principal = claimantOf(request);
    const { acquires, grants } = this.of(semaphore, principal);
    acquires.push(request);
    if (outcome !== "ok") return;
    const grant = grantOf(request, principal);
    grants.push(grant);
    this.grants.push(grant);
  }
}

function grantOf(request: TortureRequest, principal: string): PermitGrant {
  const { output, invokedUs, returnedUs } = request;
  return {
    semaphore: String(output["semaphore"]),
    principal,
    owner: String(output["owner"]),
    limit: numberOf(output, "limit") ?? 0,
    slots: output["slots"] as readonly number[],
    token: Number(output["fencing_token"]),
    invokedUs,
    returnedUs,
    request,
  };
}

export function describedPermits({ principal, semaphore, slots, token }: PermitGrant): string {
  return `${principal}'s slots ${slots.join(", ")} of ${semaphore} (token ${token})`;
}
