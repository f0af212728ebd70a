import { type Cluster, connect, MufakatError, type Queue } from "../../../src/library/client/index.ts";
import type { Prng } from "../../../src/core/kernel/prng.ts";
import { callOnce } from "../../support/cluster/node-client.ts";
import type { History } from "../history.ts";
import type { Hosts } from "../hosts.ts";
import type { Recovery } from "../recovery.ts";

/** An application that runs through the faults, and must finish its work afterwards. */
export interface Service extends AsyncDisposable {
  finish(recovery: Pick<Recovery, "demand">): Promise<void>;
}

export interface ServiceContext {
  readonly urls: readonly string[];
  readonly history: History;
  readonly hosts: Hosts;
  readonly prng: Prng;
  /** Time is virtual, so a load may wait for minutes. */
  readonly isSimulated: boolean;
}

/** Long enough for a client to leave a silent node, which takes five seconds. */
const CALL_MS = 8_000;
const WATCH_MS = 1_000;

/** The client programs and the watchers of one service. They repeat their rounds until they are stopped. */
export class Programs {
  isStopping = false;
  private readonly running: Promise<void>[] = [];

  constructor(private readonly context: ServiceContext) {}

  /**
   * Runs a program that faults may pause, cut off or kill.
   *
   * @param main is called again after a kill, with a new client
   * @param onlyUrl keeps the client on one node, which must then pass its requests on
   */
  start(name: string, main: (cluster: Cluster) => Promise<void>, onlyUrl?: string): void {
    const { urls, hosts, prng } = this.context;
    const program = async (): Promise<void> => {
      const first = prng.pick(urls);
      const options = { transport: prng.chance(0.25) ? "http" : "connection", timeoutMs: CALL_MS } as const;
      const cluster =
        onlyUrl === undefined
          ? connect([first, ...urls.filter((url) => url !== first)], { ...options, followLeaders: prng.chance(0.5) })
          : connect(onlyUrl, { ...options, discover: false });
      try {
        await main(cluster);
      } finally {
        await cluster.close({ timeoutMs: 1_000 });
      }
    };
    this.running.push(hosts.run(name, program));
  }

  /** Reads from one node each second, outside the clients' faults. It moves to the next node after a failure. */
  watch(look: (get: <Body>(path: string) => Promise<Body>) => Promise<void>): void {
    const { urls } = this.context;
    let at = 0;
    const get = async <Body>(path: string): Promise<Body> => {
      const { status, body } = await callOnce<Body>("GET", `${urls[at % urls.length]}${path}`, { timeoutMs: WATCH_MS });
      if (status !== 200) throw new Error(`${path} answered ${status}`);
      return body;
    };
    const watching = async (): Promise<void> => {
      while (!this.isStopping) {
        const isSeen = await look(get).then(
          () => true,
          () => false,
        );
        if (!isSeen) at++;
        await Bun.sleep(isSeen ? WATCH_MS : WATCH_MS / 4);
      }
    };
    this.running.push(watching());
  }

  /** Sleeps, but not beyond the stop. */
  async sleep(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0 && !this.isStopping; leftMs -= WATCH_MS)
      await Bun.sleep(Math.min(leftMs, WATCH_MS));
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    await Promise.all(this.running);
  }
}

/** Returns the client's errors, which faults cause. Any other error fails the run. */
export function clientError(error: unknown): MufakatError {
  if (error instanceof MufakatError) return error;
  throw error;
}

/** The queue's messages, without the dead letters. */
export async function liveMessages(queue: Pick<Queue, "stats">): Promise<number> {
  const { ready, delayed, inFlight } = await queue.stats();
  return ready + delayed + inFlight;
}
