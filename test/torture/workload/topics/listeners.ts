import { type Cluster, type Listener, MufakatError } from "../../../../src/library/client/index.ts";
import type { ListenerRecord } from "../../history.ts";
import { clientError, Programs, type ServiceContext } from "../service.ts";
import { type Data, EVERY_KEY, FILTERS, SOME_KEYS, TOPICS } from "./plan.ts";

/** The longest time for which a roaming reader listens, and then stays away. */
const ROAM_MS = 6_000;
const SLOW_HANDLER_MS = 100;

/** A series of listeners, each of which continues the one before. It outlives the kills of its program. */
interface Reader {
  readonly topic: string;
  readonly filters: readonly string[];
  readonly isRoaming: boolean;
  position?: number | undefined;
  current?: Listener | undefined;
}

/** Readers that stay connected, and others that leave and come back with their position, from now, or from the start. */
export class Listeners {
  private readonly programs: Programs;
  private readonly readers: Reader[] = [];
  private isCalm = false;
  private calls = 0;

  constructor(private readonly context: ServiceContext) {
    this.programs = new Programs(context);
    // Listeners of one client that have the same filter share their reads.
    this.start("steady-listeners", [EVERY_KEY, EVERY_KEY, SOME_KEYS], false);
    this.start("roaming-listeners", [EVERY_KEY, context.prng.pick(FILTERS)], true);
  }

  /** Also makes the roaming readers stay. @param newest a position by topic */
  haveReached(newest: ReadonlyMap<string, number>): boolean {
    this.isCalm = true;
    return this.readers.every(({ topic, current }) => (current?.position ?? -1) >= (newest.get(topic) ?? 0));
  }

  stop(): Promise<void> {
    return this.programs.stop();
  }

  private start(name: string, lists: readonly (readonly string[])[], isRoaming: boolean): void {
    const readers = TOPICS.flatMap(({ topic }) => lists.map((filters): Reader => ({ topic, filters, isRoaming })));
    this.readers.push(...readers);
    this.programs.start(name, async (cluster) => {
      await Promise.all(readers.map((reader) => this.read(cluster, reader)));
    });
  }

  private async read(cluster: Cluster, reader: Reader): Promise<void> {
    const { programs } = this;
    const { prng } = this.context;
    while (!programs.isStopping) {
      await this.listen(cluster, reader);
      await programs.sleep(prng.next() * (reader.isRoaming && !this.isCalm ? ROAM_MS : 100));
      if (reader.isRoaming && prng.chance(0.2)) reader.position = undefined;
    }
  }

  private async listen(cluster: Cluster, reader: Reader): Promise<void> {
    const { programs } = this;
    const { history, prng } = this.context;
    const { topic, filters, isRoaming } = reader;
    const known = { type: "listener", topic, listener: ++this.calls } as const;
    const record = (event: ListenerRecord["event"], position: number, more?: Partial<ListenerRecord>): void => {
      history.add<ListenerRecord>({ ...known, event, position, ...more, to_us: history.nowUs() });
      reader.position = position;
    };
    const after = reader.position ?? (prng.chance(0.3) ? "start" : undefined);
    const from_us = history.nowUs();
    const listener = await cluster
      .topic<Data>(topic)
      .listen(
        async ({ number }, { position, key = "" }) => {
          record("heard", position, { number, key });
          if (isRoaming && !this.isCalm && prng.chance(0.05)) await Bun.sleep(prng.next() * SLOW_HANDLER_MS);
        },
        { after, keys: filters, onGap: (gap) => record("gap", gap.after), onError: clientError },
      )
      .catch(clientError);
    if (listener instanceof MufakatError) return;
    record("opened", listener.position, { after, filters, from_us });
    reader.current = listener;
    await programs.sleep(isRoaming ? prng.next() * ROAM_MS : Infinity);
    if (this.isCalm) await programs.sleep(Infinity);
    await listener.close();
    await listener.closed;
    record("closed", listener.position);
  }
}
