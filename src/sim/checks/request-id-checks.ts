import { Hash } from "../../core/kernel/hash.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import type { RequestId } from "../../core/queue/types.ts";
import { check } from "./violation.ts";

/** Checks that a request id executes at most once (rule Q1). Assumes that a run ends within `requestClientKeepMs`. */
export class RequestIdChecks {
  readonly counts = { repeats: 0, belowFloor: 0 };
  private readonly floors = new Map<number, number>();
  /** The hash of each request's first result. */
  private readonly results = new Map<string, number>();

  /** Call once per operation, in log order. @returns whether this operation executed the request */
  answered({ client, sequence, floor: given }: RequestId, result: ShardResult): boolean {
    const name = `${client}:${sequence}`;
    const floor = Math.max(given, this.floors.get(client) ?? 0);
    this.floors.set(client, floor);
    const isRefused = result.type === "error" && result.code === "stale_request";
    check(isRefused === sequence < floor, "Q1 exactly the requests below the floor are stale", () => {
      return `request ${name} returns ${JSON.stringify(result)} at floor ${floor}`;
    });
    if (isRefused) {
      this.counts.belowFloor++;
      return false;
    }
    const hash = new Hash().value(result).finish();
    const first = this.results.get(name);
    check(first === undefined || first === hash, "Q1 a request id executes once", () => {
      return `a repeat of request ${name} has another result: ${JSON.stringify(result)}`;
    });
    if (first !== undefined) this.counts.repeats++;
    else if (result.type !== "error") this.results.set(name, hash);
    return first === undefined && result.type !== "error";
  }
}
