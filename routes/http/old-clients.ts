/**
 * Adapts replies to the commands of releases 0.1.0 and 0.2.0, which reject a reply with an unknown field. Handlers
 * always return the whole reply. Later releases ignore what they do not know, and need nothing here.
 */
import released from "./replies-of-0.1.json" with { type: "json" };

/** A tree of field names. `1` marks a leaf, and `*` matches any name. */
type Fields = { readonly [name: string]: Fields | 1 };

/** The fields of the replies that 0.1.0 parses strictly. */
const replies = released as unknown as Readonly<Record<string, Fields>>;

const LOCKS = { "*": { election: 1 } } as const;
const BOUNDS = { max_messages: 1, max_bytes: 1 } as const;
const SQS = { fifo: 1, retention_ms: 1, dead_letter_queue: 1 } as const;
const STATISTICS: Fields = { ...BOUNDS, ...SQS, push: 1, moved: 1 };

/**
 * The reply fields that were added after 0.2.0, and that the CLI of 0.2.0 would reject. Other new fields need no entry,
 * because they appear only if the request asks for them.
 */
const addedAfterSecondRelease: Readonly<Record<string, Fields>> = {
  "locks.list": { locks: LOCKS, lock_table: LOCKS },
  "queues.configure": BOUNDS,
  "queues.list": { queues: STATISTICS },
  "queues.redrive": { dead_letter_queue: 1 },
  "queues.settings": { ...BOUNDS, ...SQS, source_queues: 1 },
  "queues.stats": STATISTICS,
  "schedules.list": { schedules: { every_ms: 1, overlap: 1, skipped: 1 } },
};

export interface AdaptedReply {
  readonly output: unknown;
  /**
   * The value of the header `Mufakat-Reply-Version`. It is set if the node had to guess the client's release, so that a
   * user can see why fields are missing after a wrong guess.
   */
  readonly guessedVersion?: string;
}

/** @returns undefined if the client takes the reply as it is */
export function adaptReply(operation: string, output: unknown, request: Request): AdaptedReply | undefined {
  if (isOfFirstRelease(operation, request)) {
    return { output: filtered(output, replies[operation], "keep"), guessedVersion: "0.1.0" };
  }
  const added = addedAfterSecondRelease[operation];
  return added !== undefined && isOfSecondRelease(request) ? { output: filtered(output, added, "drop") } : undefined;
}

/**
 * Whether the request may come from a command or a joining node of release 0.1.0, which rejects replies with unknown
 * fields. That release does not identify itself in `User-Agent`, so this matches its requests as narrowly as their
 * bytes allow.
 */
function isOfFirstRelease(operation: string, request: Request): boolean {
  if (!mayBeOfFirstRelease(request) || request.headers.get("accept") !== "application/json") return false;
  if (replies[operation] === undefined) return false;
  return operation !== "cluster.status" || new URL(request.url).search === "?consistency=local";
}

/** Whether the request comes from a command of release 0.2.0, which rejects replies with unknown fields too. */
function isOfSecondRelease(request: Request): boolean {
  return request.headers.get("user-agent")?.startsWith("mufakat/0.2.") === true;
}

/**
 * Whether a download may be for the `backup` command of 0.1.0 or 0.2.0, which cannot read a backup that includes the
 * ledger or the audit log.
 */
export function readsOnlyFirstBackups(request: Request): boolean {
  const { headers } = request;
  if (isOfSecondRelease(request)) return true;
  return mayBeOfFirstRelease(request) && !headers.has("accept");
}

function mayBeOfFirstRelease({ headers, url }: Request): boolean {
  if (headers.has("user-agent") || headers.has("authorization")) return false;
  // Release 0.1.0 always sends `Connection: close`. A proxy replaces that header, so it is not checked on a proxied
  // request.
  if (headers.get("connection") !== "close" && !headers.has("x-forwarded-for")) return false;
  return !new URL(url).pathname.startsWith("/v1/");
}

/** @param mode whether to keep only the listed fields, or to drop the listed leaves */
function filtered(value: unknown, fields: Fields | 1 | undefined, mode: "keep" | "drop"): unknown {
  if (fields === 1 || fields === undefined || typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => filtered(item, fields, mode));
  // Class instances such as `JsonText` serialize themselves and pass through unchanged.
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  const entries = Object.entries(value).flatMap(([name, field]): [string, unknown][] => {
    const inner = Object.hasOwn(fields, name) ? fields[name] : fields["*"];
    const isKept = mode === "keep" ? inner !== undefined : inner !== 1;
    return isKept ? [[name, filtered(field, inner, mode)]] : [];
  });
  return Object.fromEntries(entries);
}
