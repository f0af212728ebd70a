import type { TortureClient } from "../client.ts";
import type { WorkloadKind } from "./kind.ts";
import { locks } from "./names.ts";

/** Loses a reply on purpose and retries with the same key, sometimes again after the answer. */
export const retries: WorkloadKind = {
  name: "retries",
  weight: 3,
  async round(client) {
    const { prng } = client;
    if (prng.chance(0.4)) return hangUp(client);
    const lock_name = prng.pick(locks);
    // If the request is anonymous, executing it twice would create two holds.
    const named = prng.chance(0.3) ? { owner: client.fresh() } : {};
    const asked = { lock_name, ...named, ttl: 5, timeout: prng.pick([0, 1]) };
    const lost = () => ({ keyed: true, first: { abortAfterMs: 1 + prng.next() * 30 } });
    const grant = await client.settle("locks.acquire", asked, lost());
    if (grant.key !== undefined && prng.chance(0.5)) await client.send("locks.acquire", asked, { key: grant.key });
    if (grant.outcome !== "ok") return;
    const held = { lock_name, session: grant.output?.["session"], fencing_token: grant.output?.["fencing_token"] };
    await client.think(20);
    const release = await client.settle("locks.release", held, lost());
    if (release.key !== undefined && prng.chance(0.5)) await client.send("locks.release", held, { key: release.key });
    await client.send("locks.release", held);
  },
};

/** Repeatedly disconnects while acquiring an uncontended resource. Watchers record its holders. */
async function hangUp(client: TortureClient): Promise<void> {
  const { prng } = client;
  const name = client.fresh();
  const owner = client.fresh();
  const asked = { owner, ttl: 20, timeout: 1 };
  const watched = { watching: true };
  const watchers = [1, 2].map((number) => watch(client.another(number), name, watched));
  const [operation, input] = prng.pick([
    ["locks.acquire", { ...asked, lock_name: name }],
    ["locks.acquireAll", { ...asked, locks: [{ name }, { name: `${name}-too`, lock_type: "shared" }] }],
    ["semaphores.acquire", { ...asked, semaphore: name, limit: 3, permits: 2 }],
  ] as const);
  let hangUps = 1 + prng.int(3);
  const key = client.fresh();
  while (hangUps-- > 0) await client.send(operation, input, { key, abortAfterMs: 1 + prng.next() * 12 });
  // Sometimes retry only after the unclaimed grant has been released.
  if (prng.chance(0.1)) await Bun.sleep(6_000);
  const grant = await client.settle(operation, input, { key });
  watched.watching = false;
  await Promise.all(watchers);
  if (grant.outcome !== "ok") return;
  if (operation === "semaphores.acquire") await client.settle("semaphores.release", { semaphore: name, owner });
  else await client.settle("locks.release", { lock_name: name, owner });
  if (operation === "locks.acquireAll") await client.settle("locks.release", { lock_name: `${name}-too`, owner });
}

/** Reads the lock whenever its holder changes. */
async function watch(client: TortureClient, name: string, watched: { readonly watching: boolean }): Promise<void> {
  for (let after = 0; watched.watching;) {
    const { outcome, output } = await client.send("locks.inspect", { lock_name: name, wait: 0.3, after });
    if (outcome === "ok") after = Number(output?.["revision"]);
    await client.send("semaphores.inspect", { semaphore: name });
  }
}
