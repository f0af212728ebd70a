import { type Cluster, connect, MufakatError } from "../../../src/library/client/index.ts";
import type { Prng } from "../../../src/core/kernel/prng.ts";
import type { History, LibraryRecord } from "../history.ts";
import type { Hosts } from "../hosts.ts";
import { LIBRARY_PREFIX } from "./names.ts";
import { PythonProcess } from "./python.ts";

const LOCKS = [`${LIBRARY_PREFIX}a`, `${LIBRARY_PREFIX}b`];
const TTL_MS = 1_000;
const CLAIM_EVERY_US = 200_000;
/** Longer than a call and a pause can take, and short enough to expire before the end looks for stray holds. */
const CLAIM_KEEP_MS = 15_000;
const DRAIN_MS = 60_000;

/** The calls that both clients have. */
interface Library {
  /** Also names the queue that only this client works on, so that no other hides its stall. */
  readonly name: string;
  lock(
    name: string,
    shared: boolean,
  ): Promise<{ token: number; isHeld(): Promise<boolean>; release(): Promise<unknown> }>;
  claim(name: string, keepMs: number): Promise<boolean>;
  publish(queue: string, number: number): Promise<unknown>;
  work(queue: string, handle: (number: number, id: string) => void): void;
  pause?(ms: number): Promise<void>;
}

/**
 * Applications of the client libraries that share locks and claims, and publish to each other's queue. They record what
 * their clients tell them. Python processes are also paused for longer than their locks last.
 */
export class LibraryApplications {
  readonly pythons: readonly PythonProcess[];
  /** The names of all applications, which are also those of their queues. */
  private readonly names: readonly string[];
  private readonly running: Promise<void>[];
  private readonly unhandled = new Set<number>();
  /** The applications that may still publish. */
  private readonly busy: Set<string>;
  private messages = 0;
  private isStopping = false;

  /** @param hasPython two Python processes take the place of two in JavaScript */
  constructor(
    urls: readonly string[],
    private readonly history: History,
    hosts: Hosts,
    private readonly prng: Prng,
    hasPython: boolean,
  ) {
    this.pythons = hasPython
      ? [new PythonProcess("blocking", urls), new PythonProcess("asyncio", urls.toReversed())]
      : [];
    const pythons = this.pythons.map(inPython);
    const own = hasPython ? ["JavaScript"] : ["JavaScript 1", "JavaScript 2", "JavaScript over HTTP"];
    this.names = [...pythons.map(({ name }) => name), ...own];
    this.busy = new Set(this.names);
    const inProcess = async (name: string): Promise<void> => {
      const transport = name.endsWith("HTTP") ? "http" : "connection";
      await using cluster = connect(urls, { discover: false, timeoutMs: 2_000, transport });
      await this.run(inJavaScript(name, cluster));
    };
    this.running = [
      ...pythons.map((library) => this.run(library)),
      ...own.map((name) => hosts.run(name, () => inProcess(name))),
    ];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.isStopping = true;
    await Promise.all(this.running);
    await Promise.all(this.pythons.map((each) => each[Symbol.asyncDispose]()));
  }

  private async run(library: Library): Promise<void> {
    library.work(library.name, (number, id) => {
      this.unhandled.delete(number);
      this.record(library, { event: "handled", name: String(number), id });
    });
    await Promise.all([
      this.repeat(() => this.hold(library)),
      this.repeat(() => this.claim(library)),
      this.repeat(() => this.publish(library, this.prng.pick(this.names))),
    ]);
    this.busy.delete(library.name);
    // The judge reports the messages that are still missing after this wait.
    const isWaiting = (): boolean => this.busy.size + this.unhandled.size > 0;
    for (const end = Date.now() + DRAIN_MS; isWaiting() && Date.now() < end;) await Bun.sleep(50);
  }

  private async repeat(step: () => Promise<void>): Promise<void> {
    while (!this.isStopping) {
      await step().catch((error: unknown) => {
        if (!(error instanceof MufakatError) || !(error.retryable || /^lock_(held|lost)$/.test(error.code)))
          throw error;
      });
      await Bun.sleep(this.prng.next() * 100);
    }
  }

  private async hold(library: Library): Promise<void> {
    const { history, prng } = this;
    const name = prng.pick(LOCKS);
    const shared = prng.chance(0.3);
    const lock = await library.lock(name, shared);
    const granted_us = history.nowUs();
    const endUs = granted_us + prng.pick([0, 50, 500]) * 1_000;
    let held_us = 0;
    if (library.pause !== undefined && prng.chance(0.1)) {
      // The first question then waits in the pause, so the client answers it before a renewal can reveal the loss.
      const pauseMs = prng.next() * 3 * TTL_MS;
      void library.pause(pauseMs + 20);
      await Bun.sleep(pauseMs);
    }
    for (let askedUs = history.nowUs(); await lock.isHeld(); askedUs = history.nowUs()) {
      held_us = askedUs;
      if (askedUs > endUs) break;
      await Bun.sleep(10);
    }
    this.record(library, { event: "held", name, shared, token: lock.token, granted_us, held_us });
    await lock.release();
  }

  private async claim(library: Library): Promise<void> {
    const name = `${LIBRARY_PREFIX}claim-${Math.floor(this.history.nowUs() / CLAIM_EVERY_US)}`;
    if (await library.claim(name, CLAIM_KEEP_MS)) this.record(library, { event: "claimed", name });
  }

  private async publish(library: Library, queue: string): Promise<void> {
    const number = ++this.messages;
    this.unhandled.add(number);
    try {
      await library.publish(queue, number);
    } catch (error) {
      this.unhandled.delete(number);
      throw error;
    }
    this.record(library, { event: "published", name: String(number) });
  }

  private record(library: Library, facts: Omit<LibraryRecord, "type" | "n" | "client" | "to_us">): void {
    this.history.add<LibraryRecord>({ type: "library", client: library.name, ...facts, to_us: this.history.nowUs() });
  }
}

function inPython(python: PythonProcess): Library {
  return {
    name: `Python, ${python.kind}`,
    async lock(name, shared) {
      const [handle, token] = await python.call<[number, number]>("lock", [name, shared, TTL_MS / 1000]);
      return { token, isHeld: () => python.call("held", [handle]), release: () => python.call("release", [handle]) };
    },
    claim: (name, keepMs) => python.call("claim", [name, keepMs / 1000]),
    publish: (queue, number) => python.call("publish", [queue, number]),
    work: (queue, handle) => void python.call("work", [queue], handle),
    pause: (ms) => python.pause(ms),
  };
}

function inJavaScript(name: string, cluster: Cluster): Library {
  return {
    name,
    async lock(lockName, shared) {
      const lock = await cluster.lock(lockName, { shared, ttlMs: TTL_MS, waitMs: 2_000 });
      return { token: lock.fencingToken, isHeld: async () => !lock.signal.aborted, release: lock.release };
    },
    claim: (claimed, keepMs) => cluster.claim(claimed, { keepMs }),
    publish: (queue, number) => cluster.queue(queue).publish(number),
    work: (queue, handle) =>
      void cluster.queue<number>(queue).work((number, { id }) => handle(number, id), { onError() {} }),
  };
}
