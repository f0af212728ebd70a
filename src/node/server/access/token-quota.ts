import type { Operation } from "../../../api/operation.ts";
import { limits } from "../../../core/kernel/limits.ts";

/** What one token currently uses of a node. The dispatcher and the connections keep the counts. */
export class TokenQuota {
  /** Requests under way, including those that wait and those whose body is still arriving. */
  requests = 0;
  connections = 0;
  /** The frames that its connections hold back because their clients do not read. */
  heldBackBytes = 0;
  /** The bodies of requests that name the token, and have not proven it yet. They count nowhere else. */
  unverifiedBytes = 0;

  /** Whether only the reserve is left (rule R9). */
  get isBusy(): boolean {
    return this.requests > limits.maxTokenRequests;
  }

  /** Counts a request until {@link end}, even if it is refused. @returns false if it exceeds the quota */
  begin({ access }: Operation): boolean {
    this.requests++;
    if (!this.isBusy) return true;
    const hasReserve = this.requests <= limits.maxTokenRequests + limits.reservedTokenRequests;
    return hasReserve && (access.spared !== undefined || access.role === "none");
  }

  end(): void {
    this.requests--;
  }
}
