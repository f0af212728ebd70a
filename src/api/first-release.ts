import released from "./first-release.json" with { type: "json" };

/** The fields of the replies that 0.1.0 parses strictly. `1` marks a leaf, and `*` matches any name. */
type Fields = { readonly [name: string]: Fields | 1 };

const replies = released as unknown as Readonly<Record<string, Fields>>;

/**
 * Whether the request may come from a command or a joining node of release 0.1.0, which rejects replies with unknown
 * fields. That release does not name itself, so this matches its requests as narrowly as their bytes allow.
 */
export function isOfFirstRelease(operation: string, request: Request): boolean {
  if (!mayBeOfFirstRelease(request) || request.headers.get("accept") !== "application/json") return false;
  if (replies[operation] === undefined) return false;
  return operation !== "cluster.status" || new URL(request.url).search === "?consistency=local";
}

/** Whether the request comes from a command of release 0.2.0, which rejects replies with unknown fields too. */
export function isOfSecondRelease(request: Request | undefined): boolean {
  return request?.headers.get("user-agent")?.startsWith("mufakat/0.2.") === true;
}

/** Whether a download may be for the `backup` command of 0.1.0 or 0.2.0, which cannot read a backup with parts. */
export function readsOnlyFirstBackups(request: Request): boolean {
  const { headers } = request;
  if (isOfSecondRelease(request)) return true;
  return mayBeOfFirstRelease(request) && !headers.has("accept");
}

function mayBeOfFirstRelease({ headers, url }: Request): boolean {
  if (headers.has("user-agent") || headers.has("authorization")) return false;
  // It uses each connection once. Behind a proxy, the `Connection` header is the proxy's.
  if (headers.get("connection") !== "close" && !headers.has("x-forwarded-for")) return false;
  return !new URL(url).pathname.startsWith("/v1/");
}

/** The reply of an operation without the fields that release 0.1.0 does not have. */
export function asInFirstRelease<Reply>(operation: string, reply: Reply): Reply {
  return withoutNew(reply, replies[operation]) as Reply;
}

function withoutNew(value: unknown, fields: Fields | 1 | undefined): unknown {
  if (fields === 1 || fields === undefined || typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => withoutNew(item, fields));
  // Class instances such as `JsonText` serialize themselves and pass through unchanged.
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  const known = Object.entries(value).filter(([name]) => Object.hasOwn(fields, name) || Object.hasOwn(fields, "*"));
  return Object.fromEntries(known.map(([name, field]) => [name, withoutNew(field, fields[name] ?? fields["*"])]));
}
