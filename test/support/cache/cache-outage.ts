import { homeRing } from "../../../src/node/engine/cache/cache-host.ts";
import { call } from "../cluster/node-client.ts";
import type { ProcessCluster } from "../cluster/process-cluster.ts";

/** How long keys were unavailable after a node was killed, in ms. */
export interface CacheOutage {
  /** The longest time to write and read a key that the dead node owned. */
  readonly ownedMs: number;
  /** The same for keys whose home was the dead node, but whose owner was another. */
  readonly homedMs: number;
  /** The longest wait for a key that did not involve the dead node. */
  readonly othersMs: number;
  /** The fewest times that such a key was written and read between the kill and the return of the first owned key. */
  readonly roundsMeanwhile: number;
}

const KEYS_OF_A_KIND = 8;
const WATCHED_MS = 4_000;
/** Requests must not time out before the node detects the failure and answers them. */
const TIMEOUT_MS = 30_000;

/** Kills one of three nodes with SIGKILL while clients use the other two. Does not restart it. */
export async function outageOf(cluster: ProcessCluster, victim: string, round: string): Promise<CacheOutage> {
  const place = homeRing();
  const nodes = cluster.ids.map((_, i) => i + 1);
  const survivors = cluster.others(victim).map((id) => cluster.url(id));
  const keysAt = (isWanted: (home: string | undefined) => boolean, kind: string): string[] => {
    const found: string[] = [];
    for (let i = 0; found.length < KEYS_OF_A_KIND; i++) {
      const key = `${round}-${kind}-${i}`;
      if (isWanted(cluster.ids[place(key, nodes) - 1])) found.push(key);
    }
    return found;
  };
  const owned = keysAt((home) => home !== victim, "owned");
  const homed = keysAt((home) => home === victim, "homed");
  const others = keysAt((home) => home !== victim, "other");
  for (const key of owned) await write(cluster.url(victim), key, 0);
  for (const key of homed) await write(survivors[0] ?? "", key, 0);
  for (const key of others) await write(survivors[0] ?? "", key, 0);

  const watch = new AbortController();
  const watched = others.map((key) => rounds(survivors, key, watch.signal));
  await Bun.sleep(200);
  await cluster.kill(victim);
  const killedMs = performance.now();
  const until = (keys: readonly string[]) =>
    Promise.all(
      keys.map(async (key) => {
        await writeAndRead(survivors, key, 1);
        return performance.now() - killedMs;
      }),
    );
  const [ownedMs, homedMs] = await Promise.all([until(owned), until(homed)]);
  await Bun.sleep(Math.max(0, WATCHED_MS - (performance.now() - killedMs)));
  watch.abort();
  const ofOthers = await Promise.all(watched);
  const isMeanwhile = ({ fromMs, toMs }: Round) => fromMs > killedMs && toMs < killedMs + Math.min(...ownedMs);
  return {
    ownedMs: Math.max(...ownedMs),
    homedMs: Math.max(...homedMs),
    othersMs: Math.max(...ofOthers.flat().map(({ fromMs, toMs }) => toMs - fromMs)),
    roundsMeanwhile: Math.min(...ofOthers.map((ofKey) => ofKey.filter(isMeanwhile).length)),
  };
}

interface Round {
  readonly fromMs: number;
  readonly toMs: number;
}

async function rounds(urls: readonly string[], key: string, signal: AbortSignal): Promise<Round[]> {
  const done: Round[] = [];
  for (let number = 1; !signal.aborted; number++) {
    const fromMs = performance.now();
    await writeAndRead(number % 2 === 0 ? urls : urls.toReversed(), key, number);
    done.push({ fromMs, toMs: performance.now() });
    await Bun.sleep(5);
  }
  return done;
}

/** Writes through one node and reads through the other. Retries while the key is unavailable. */
async function writeAndRead([one = "", other = ""]: readonly string[], key: string, number: number): Promise<void> {
  await write(one, key, number);
  for (;;) {
    const { status, body } = await call<{ data: number }>("GET", `${other}/cache/${key}`, { timeoutMs: TIMEOUT_MS });
    if (status === 200 && body.data === number) return;
    if (body.error?.code !== "unreachable") throw new Error(`${key}: ${JSON.stringify(body)} for ${number}`);
  }
}

async function write(url: string, key: string, number: number): Promise<void> {
  for (;;) {
    const reply = await call("POST", `${url}/cache/${key}`, { body: { data: number }, timeoutMs: TIMEOUT_MS });
    if (reply.status === 200) return;
    if (reply.status !== 503) throw new Error(`${key}: ${JSON.stringify(reply.body)}`);
  }
}
