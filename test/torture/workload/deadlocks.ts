import type { TortureClient } from "../client.ts";
import type { WorkloadKind } from "./kind.ts";
import { pairs } from "./names.ts";

/** Two clients acquire two locks in opposite order. If they overlap, one must be refused. */
export const deadlocks: WorkloadKind = {
  name: "deadlocks",
  weight: 2,
  async round(client) {
    const first = client.prng.int(pairs.length);
    const one = pairs[first] ?? "";
    const two = pairs[(first + 1) % pairs.length] ?? "";
    const both = [takeBoth(client.another(1), one, two), takeBoth(client.another(2), two, one)];
    await Promise.all([...both, look(client)]);
  },
};

/** An undetected cycle would appear in the list until a waiter times out. */
async function look(client: TortureClient): Promise<void> {
  await Bun.sleep(200);
  if (client.prng.chance(0.5)) await client.send("locks.list", {});
}

async function takeBoth(client: TortureClient, outer: string, inner: string): Promise<void> {
  const owner = client.fresh();
  const first = await client.send("locks.acquire", { lock_name: outer, owner, ttl: 20, timeout: 1 });
  if (first.outcome === "ok") {
    await client.think(5);
    const second = await client.settle("locks.acquire", { lock_name: inner, owner, ttl: 20, timeout: 1.5 });
    if (second.outcome !== "error") await client.settle("locks.release", { lock_name: inner, owner });
  }
  // Also release after an unknown outcome.
  if (first.outcome !== "error") await client.settle("locks.release", { lock_name: outer, owner });
}
