import type { NodeClock } from "../../../io/clocks.ts";
import { limits } from "../../../../core/kernel/limits.ts";

/** The most recent clients whose near caches have delayed a write on this node. */
export class SlowClients {
  /** The client that was slow most recently comes last. */
  private readonly byName = new Map<string, { readonly times: number; readonly atMs: number }>();

  constructor(private readonly clock: Pick<NodeClock, "monotonicMs">) {}

  add(client: string): void {
    const { byName } = this;
    const times = (byName.get(client)?.times ?? 0) + 1;
    byName.delete(client);
    byName.set(client, { times, atMs: this.clock.monotonicMs() });
    const [oldest = client] = byName.keys();
    if (byName.size > limits.overviewRows) byName.delete(oldest);
  }

  latestFirst(): { client: string; times: number; age_ms: number }[] {
    const nowMs = this.clock.monotonicMs();
    return Array.from(this.byName, ([client, { times, atMs }]) => ({
      client,
      times,
      age_ms: Math.round(nowMs - atMs),
    })).reverse();
  }
}
