import { limits } from "../../kernel/limits.ts";
import { policy } from "./policy.ts";
import { overLimit } from "./refusals.ts";

/** What one token currently uses of a node. The transports keep the counts. */
export class TokenShare {
  /** Requests under way, including those that wait and those whose body is still arriving. */
  requests = 0;
  connections = 0;
  /** The frames that its connections hold back because their clients do not read. */
  heldBackBytes = 0;

  /** Whether only the reserve is left (rule R9). */
  get isBusy(): boolean {
    return this.requests > limits.maxTokenRequests;
  }

  /** Counts a request. The caller must call {@link end} even if this throws. @throws {ApiError} */
  begin(operation: string): void {
    this.requests++;
    if (!this.isBusy) return;
    const { spared, role } = policy.get(operation) ?? {};
    const hasReserve = this.requests <= limits.maxTokenRequests + limits.reservedTokenRequests;
    if (!hasReserve || (spared === undefined && role !== "none")) throw overLimit("maxTokenRequests");
  }

  end(): void {
    this.requests--;
  }
}
