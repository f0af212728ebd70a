import { type Cluster, MufakatError } from "../../../src/library/client/index.ts";
import type { EpochRecord, RateRecord } from "../history.ts";
import { clientError, Programs, type Service, type ServiceContext } from "./service.ts";

/** These go straight to a key's home. Each node also has a client that knows no other node. */
const ROUTING_CLIENTS = 2;
const THINK_MS = 200;
/** A call with an unknown outcome weakens the checks of its key from then on, so each key is replaced after this time. */
const KEY_US = 60e6;
/** A wrong count shows only when its key is asked again, and the last fault may have moved it. */
const AFTER_FAULTS_MS = 4_000;
/** The checks need an epoch from well after the last call. */
const LAST_EPOCH_MS = 7_000;

const LIMITS = [
  // It regains much during a run.
  { name: "api", limit: 3, windowMs: 3_000, keys: 2, costs: [1], resetChance: 0 },
  { name: "exports", limit: 20, windowMs: 30_000, keys: 2, costs: [0, 1, 3, 8, 20], resetChance: 0.02 },
  // These regain nothing, so any wrong count lasts. The first has enough keys that every node is the home of some.
  { name: "logins", limit: 2, windowMs: 3_600_000, keys: 12, costs: [0, 0, 1, 2], resetChance: 0.25 },
  { name: "logins", limit: 2, windowMs: 3_600_000, keys: 12, costs: [0, 0, 1, 2], resetChance: 0.25 },
  // It shares its name and its keys with those, but not its counts.
  { name: "logins", limit: 3, windowMs: 3_600_000, keys: 3, costs: [1], resetChance: 0 },
] as const;

type Call = Omit<RateRecord, "n" | "outcome" | "to_us">;

/** Applications that take from shared rate limits, and reset them. */
export class RateLimitApplication implements Service {
  private readonly clients: Programs;
  private readonly watchers: Programs;

  constructor(private readonly context: ServiceContext) {
    const { history } = context;
    this.clients = new Programs(context);
    this.watchers = new Programs(context);
    const urls = [...context.urls, ...Array.from({ length: ROUTING_CLIENTS }, () => undefined)];
    for (const [at, url] of urls.entries()) this.startClient(`limited${at + 1}`, url);
    this.watchers.watch(async (get) => {
      const from_us = history.nowUs();
      const { epoch, has_lease } = await get<{ epoch: number; has_lease: boolean }>("/cache");
      if (!has_lease) throw new Error("A node without a lease may have an old epoch.");
      history.add<EpochRecord>({ type: "epoch", epoch, from_us, to_us: history.nowUs() });
    });
  }

  async finish(): Promise<void> {
    await Bun.sleep(AFTER_FAULTS_MS);
    await this.clients.stop();
    await Bun.sleep(LAST_EPOCH_MS);
    await this.watchers.stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.clients.stop(), this.watchers.stop()]);
  }

  private startClient(name: string, onlyUrl: string | undefined): void {
    const { history, prng } = this.context;
    let open: Call | undefined;
    const main = async (cluster: Cluster): Promise<void> => {
      // The previous process was killed during this call.
      if (open !== undefined) history.add<RateRecord>({ ...open, outcome: "unknown", to_us: history.nowUs() });
      open = undefined;
      while (!this.clients.isStopping) {
        const call = (open = this.nextCall());
        const result = await send(cluster, call).catch(clientError);
        open = undefined;
        const to_us = history.nowUs();
        if (!(result instanceof MufakatError)) history.add<RateRecord>({ ...call, outcome: "ok", ...result, to_us });
        else if (result.outcome === "unknown") history.add<RateRecord>({ ...call, outcome: "unknown", to_us });
        await Bun.sleep(prng.next() * THINK_MS);
      }
    };
    this.clients.start(name, main, onlyUrl);
  }

  private nextCall(): Call {
    const { history, prng } = this.context;
    const { name, limit, windowMs, keys, costs, resetChance } = prng.pick(LIMITS);
    const from_us = history.nowUs();
    const user = prng.int(keys);
    const key = `user${user}-${Math.floor(from_us / KEY_US + user / keys)}`;
    const cost = prng.chance(resetChance) ? {} : { cost: prng.pick<number>(costs) };
    return { type: "rate", name, key, limit, window_ms: windowMs, ...cost, from_us };
  }
}

async function send(cluster: Cluster, { name, key, limit, window_ms, cost }: Call): Promise<Partial<RateRecord>> {
  const rate = cluster.rateLimit(name, { limit, windowMs: window_ms });
  // With a short time limit, some calls during a fault end with an unknown outcome and the client goes on.
  const options = { timeoutMs: 1_000 };
  if (cost === undefined) return rate.reset(key, options).then(() => ({}));
  const { allowed, remaining, retryAfterMs, resetMs } = await rate.take(key, { cost, ...options });
  return { allowed, remaining, retry_after_ms: retryAfterMs, reset_ms: resetMs };
}
