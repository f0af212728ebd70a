import { ChurnMap } from "../../src/core/kernel/churn.ts";
import type { Call } from "./call.ts";

/** The client reuses request ids, so they stay below this number unless that many requests are in progress. */
const SMALL_IDS = 1_024;

/** A connection's calls by id. Small ids index an array, because a `Map` shrinks and grows again with every frame. */
export class CallTable {
  size = 0;
  private readonly small: (Call | undefined)[] = [];
  private readonly others = new ChurnMap<number, Call>();

  get(id: number): Call | undefined {
    return isSmall(id) ? this.small[id] : this.others.get(id);
  }

  /** The caller must first check that no other call has this id. */
  add(call: Call): void {
    this.size++;
    if (isSmall(call.id)) this.small[call.id] = call;
    else this.others.set(call.id, call);
  }

  delete(call: Call): void {
    if (this.get(call.id) !== call) return;
    this.size--;
    if (isSmall(call.id)) this.small[call.id] = undefined;
    else this.others.delete(call.id);
  }

  all(): Call[] {
    return [...this.small.filter((call) => call !== undefined), ...this.others.values()];
  }
}

function isSmall(id: number): boolean {
  return id >= 0 && id < SMALL_IDS;
}
