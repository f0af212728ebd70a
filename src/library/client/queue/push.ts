import { limits } from "../api/limits.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { type FileContents, readFileText } from "../file-contents.ts";
import { type OptionReaders, readOptions, requestOptions } from "../options.ts";
import { readNumber, readObject, readSignal, readText } from "../values.ts";
import { seconds } from "./messages.ts";

export interface PushOptions {
  /** The nodes must be allowed to reach it: see `--push-to`. */
  readonly url: string | URL;
  /** Signs the requests: `whsec_` and 24 to 64 random bytes in base64. */
  readonly secret: FileContents | undefined;
  /** Adds a second signature during a rotation. */
  readonly previousSecret?: FileContents | undefined;
  /** Sent with every request. They cannot be read back. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The most requests at once, from all nodes together. Defaults to 10. */
  readonly concurrency?: number | undefined;
  /** How long the endpoint may take to answer. Defaults to 30,000. */
  readonly timeoutMs?: number | undefined;
  /**
   * How many misses of a message are not counted as failures. A *miss* is a timeout, a connection reset, a 502, a 504,
   * or a 503 without `Retry-After`. One that took 10 s counts twice. Defaults to 7 for timeouts and 504, and to 20 for
   * the others.
   */
  readonly freeMisses?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface PushStatus {
  /** The URL without its credentials and query. */
  readonly target: string;
  readonly concurrency: number;
  readonly timeoutMs: number;
  /** Present if it was set. */
  readonly freeMisses?: number;
  /**
   * `throttled`: the endpoint has asked for a pause. `down`: the cluster probes it with one message at a time.
   * `failing`: its last three answers were failures.
   */
  readonly state: "working" | "throttled" | "down" | "failing";
  /** When the state last changed, other than between `throttled` and `down`. */
  readonly sinceMs: number;
  readonly inFlight: number;
  readonly lastFailure: { readonly atMs: number; readonly reason: string } | undefined;
}

export interface PushMethods {
  /**
   * Makes the cluster POST each message to a URL. It replaces any earlier push, and returns whether that changed
   * anything.
   *
   * @example
   * ```ts
   * const secret = "whsec_YW4gZXhhbXBsZSwgbm90IGEgc2VjcmV0";
   * await cluster.queue("hooks").push({ url: "http://127.0.0.1:3000/hooks/mail", secret, concurrency: 10 });
   * ```
   */
  push(options: PushOptions): Promise<boolean>;

  /**
   * Returns the push and the state of its endpoint, or undefined if the queue has none.
   *
   * @example
   * ```ts
   * console.log((await cluster.queue("hooks").pushStatus())?.lastFailure);
   * ```
   */
  pushStatus(options?: RequestOptions): Promise<PushStatus | undefined>;

  /**
   * Stops pushing, and returns whether the queue had a push. Its messages stay.
   *
   * @example
   * ```ts
   * await cluster.queue("hooks").stopPush();
   * ```
   */
  stopPush(options?: RequestOptions): Promise<boolean>;
}

const pushOptions: OptionReaders<PushOptions> = {
  url: readText,
  secret: readFileText,
  previousSecret: readFileText,
  headers: readHeaders,
  concurrency: readNumber,
  timeoutMs: readNumber,
  freeMisses: readNumber,
  signal: readSignal,
};

export function pushMethods(caller: Caller, queue: () => string): PushMethods {
  return {
    async push(given) {
      const { url, secret, previousSecret, headers, concurrency, timeoutMs, freeMisses, signal } = readOptions(
        "queue.push",
        given,
        pushOptions,
      );
      const input = {
        queue: queue(),
        // The casts are safe: `readOptions` has converted these to text, and the node reports one that is missing.
        url: url as string,
        secret: secret as string,
        previous_secret: (previousSecret as string | undefined) || undefined,
        headers,
        concurrency,
        request_timeout: seconds("timeoutMs", timeoutMs, limits.minPushTimeoutMs, limits.maxPushTimeoutMs),
        free_misses: freeMisses,
      };
      return (await caller.call("queues.setPush", input, { signal })).status === "changed";
    },
    async pushStatus(given) {
      const options = readOptions("queue.pushStatus", given, requestOptions);
      const { push } = await caller.call("queues.push", { queue: queue() }, options);
      if (push === null) return undefined;
      const { target, concurrency, state, last_failure: failure, free_misses: freeMisses } = push;
      const lastFailure = failure === null ? undefined : { atMs: failure.at_ms, reason: failure.reason };
      return {
        target,
        concurrency,
        timeoutMs: push.timeout_ms,
        ...(freeMisses !== undefined && { freeMisses }),
        state,
        sinceMs: push.since_ms,
        inFlight: push.in_flight,
        lastFailure,
      };
    },
    async stopPush(given) {
      const options = readOptions("queue.stopPush", given, requestOptions);
      return (await caller.call("queues.stopPush", { queue: queue() }, options)).status === "stopped";
    },
  };
}

/** Also takes a `Headers`, a `Map` or a list of pairs. */
function readHeaders(value: unknown, name: string): Record<string, string> {
  const given = readObject(value, name);
  const entries = Symbol.iterator in given ? [...(given as Iterable<unknown[]>)] : Object.entries(given);
  return Object.fromEntries(
    entries.map(([header, text]) => [readText(header, "A header's name"), readText(text, "A header's value")]),
  );
}
