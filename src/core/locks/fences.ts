import { type Hashed, HashTable, hashText } from "../kernel/hash-table.ts";
import { limitReached } from "../machine/types.ts";
import type { ResultOf } from "./results.ts";
import type { LockState } from "./state.ts";
import { changes, type Transitions } from "./transitions.ts";

class Fence implements Hashed<Fence> {
  chained: Fence | undefined = undefined;

  constructor(
    readonly key: string,
    readonly hash: number,
    public highest: number,
  ) {}
}

/** One max-register per resource, holding the highest token that it has accepted (rule L3). */
export class Fences {
  private readonly byResource = new HashTable<Fence>();

  constructor(private readonly transitions: Transitions) {}

  get size(): number {
    return this.byResource.size;
  }

  find(resource: string): number | undefined {
    return this.byResource.get(resource)?.highest;
  }

  /** @returns the highest token seen so far; `token` was accepted if it equals the result */
  offer(resource: string, token: number): number {
    const hash = hashText(resource);
    const fence = this.byResource.get(resource, hash);
    if (fence === undefined) this.byResource.add(new Fence(resource, hash, token));
    else if (fence.highest < token) fence.highest = token;
    const highest = fence?.highest ?? token;
    this.transitions.note(changes.fenced, hash, highest);
    return highest;
  }

  /** In unspecified order, which may differ between replicas. */
  values(): Iterable<{ readonly key: string; readonly highest: number }> {
    return this.byResource.values();
  }

  /** In an arbitrary order that is the same on every replica. */
  ordered(): Iterable<{ readonly key: string; readonly highest: number }> {
    return this.byResource.ordered();
  }
}

export function offerFence(state: LockState, resource: string, token: number): ResultOf<"fenceAccepted"> {
  const { fences } = state;
  if (fences.find(resource) === undefined && fences.size >= state.limits.maxFences) {
    return limitReached("maxFences");
  }
  const highest = fences.offer(resource, token);
  return highest === token ? { type: "fenceAccepted", highest } : { type: "error", code: "stale_token", highest };
}
