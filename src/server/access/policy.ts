import type { AccessRole } from "../../kernel/roles.ts";

export type Subsystem = "locks" | "queues" | "cache" | "ledger";

/** The fields of validated inputs that access control reads. Each operation has a few of them. */
export interface Fields {
  readonly lock_name?: string;
  readonly semaphore?: string;
  readonly resource?: string;
  readonly queue?: string;
  readonly key?: string;
  readonly locks?: readonly { readonly name: string }[];
  readonly operations?: readonly { readonly op: string; readonly key: string }[];
  readonly ack_token?: { readonly queue: string };
  readonly ack_tokens?: readonly { readonly queue: string }[];
  readonly held?: readonly { readonly queue: string }[];
  readonly owner?: string;
  readonly session?: string;
  readonly request_id?: { readonly client: number };
  readonly subscription?: number;
  readonly timeout?: number;
  readonly wait?: number;
}

/** What a token needs for one operation. */
export interface Rule {
  /** `none`: the operation needs no token. */
  readonly role: AccessRole | "none";
  /** A higher role that some inputs need. `what` starts the sentence of the refusal. */
  readonly raised?: { readonly role: AccessRole; readonly what: string; readonly when: (input: Fields) => boolean };
  /** The subsystem in which the token needs a grant. `status` is open to every token, and `all` to unrestricted ones. */
  readonly scope: Subsystem | "status" | "all";
  /** The names that the grants must cover. An undefined name stands for all names. */
  readonly names?: (input: Fields) => readonly (string | undefined)[];
  /** The rate limit does not refuse the operation, or those of its requests that renew or acknowledge. */
  readonly spared?: true | "renewals";
}

type Target = Pick<Rule, "scope" | "names">;

const open: Rule = { role: "none", scope: "status" };
const status: Rule = { role: "reader", scope: "status" };
const lock: Target = { scope: "locks", names: (input) => [input.lock_name] };
const lockSet: Target = { scope: "locks", names: (input) => input.locks?.map(({ name }) => name) ?? [undefined] };
const semaphore: Target = { scope: "locks", names: (input) => [input.semaphore] };
/** Another client's session may hold any lock. */
const session: Target = { scope: "locks", names: (input) => (namesSession(input) ? [undefined] : []) };
const queue: Target = { scope: "queues", names: (input) => [input.queue] };
const receipts: Target = { scope: "queues", names: queuesOfReceipts };
const subscription: Target = { scope: "queues", names: (input) => [input.queue, ...queuesOfReceipts(input)] };
const key: Target = { scope: "cache", names: (input) => [input.key] };
const keys: Target = { scope: "cache", names: (input) => input.operations?.map((each) => each.key) ?? [undefined] };

const forcedRelease = {
  role: "operator",
  what: "A release without your `owner` or the `session` of your grant",
  when: (input: Fields) => namesSession(input) || (input.owner === undefined && input.session === undefined),
} as const;
const forcedClose = { role: "operator", what: "Closing a session by its public name", when: namesSession } as const;
const writingBatch = {
  role: "writer",
  what: "A batch with `set` or `delete`",
  when: (input: Fields) => input.operations?.every(({ op }) => op === "get") !== true,
} as const;

/** The rule of every operation, on every transport. An operation without a rule is refused, even to an admin. */
export const policy: ReadonlyMap<string, Rule> = new Map(
  Object.entries<Rule>({
    "node.health": open,
    "node.readiness": open,
    "node.docs": open,
    "node.dashboard": open,
    // The token of a connection arrives after the upgrade, in its hello.
    "node.upgrade": open,
    "node.connect": status,
    "node.status": status,
    "node.metrics": status,
    "node.figures": status,
    "node.timeline": status,
    "node.rights": status,
    // A client reads this before it sends a renewal to another node.
    "cluster.status": { ...status, spared: true },
    "cluster.transfer": { role: "operator", scope: "all" },
    // One backup makes several requests to other nodes.
    "cluster.backup": { role: "operator", scope: "all", spared: true },
    "cluster.add": { role: "admin", scope: "all" },
    "cluster.remove": { role: "admin", scope: "all" },
    "cluster.recoverShard": { role: "admin", scope: "all" },
    "tokens.create": { role: "admin", scope: "all" },
    "tokens.list": { role: "admin", scope: "all" },
    "tokens.revoke": { role: "admin", scope: "all", spared: true },

    "locks.inspect": { role: "reader", ...lock },
    // All readers share an overview, so it cannot be filtered by grants.
    "locks.overview": { role: "reader", scope: "locks", names: () => [undefined] },
    "locks.list": { role: "reader", scope: "locks" },
    "locks.acquire": { role: "writer", ...lock, spared: "renewals" },
    "locks.acquireAll": { role: "writer", ...lockSet, spared: "renewals" },
    "locks.release": { role: "writer", ...lock, raised: forcedRelease, spared: true },
    "semaphores.inspect": { role: "reader", ...semaphore },
    "semaphores.acquire": { role: "writer", ...semaphore, spared: "renewals" },
    "semaphores.release": { role: "writer", ...semaphore, raised: forcedRelease, spared: true },
    "sessions.list": { role: "reader", scope: "locks" },
    "sessions.open": { role: "writer", scope: "locks" },
    "sessions.renew": { role: "writer", scope: "locks", spared: true },
    "sessions.close": { role: "writer", ...session, raised: forcedClose, spared: true },
    "fences.check": { role: "writer", scope: "locks", names: (input) => [input.resource] },

    "queues.overview": { role: "reader", scope: "queues", names: () => [undefined] },
    "queues.list": { role: "reader", scope: "queues" },
    "queues.stats": { role: "reader", ...queue },
    "queues.browse": { role: "reader", ...queue },
    "queues.dead": { role: "reader", ...queue },
    "queues.message": { role: "reader", ...queue },
    "queues.settings": { role: "reader", ...queue },
    "queues.publish": { role: "writer", ...queue },
    "queues.publishBatch": { role: "writer", ...queue },
    "queues.receive": { role: "writer", ...queue },
    "queues.receiveBatch": { role: "writer", ...queue },
    "queues.subscribe": { role: "writer", ...subscription, spared: "renewals" },
    "queues.ack": { role: "writer", ...receipts, spared: true },
    "queues.nack": { role: "writer", ...receipts, spared: true },
    "queues.extend": { role: "writer", ...receipts, spared: true },
    "queues.configure": { role: "writer", ...queue },
    "queues.pause": { role: "writer", ...queue },
    "queues.resume": { role: "writer", ...queue },
    "queues.redrive": { role: "writer", ...queue },
    "queues.redriveMessage": { role: "writer", ...queue },
    "queues.purge": { role: "operator", ...queue },
    "queues.drop": { role: "operator", ...queue },
    "schedules.list": { role: "reader", ...queue },
    "schedules.set": { role: "writer", ...queue },
    "schedules.remove": { role: "writer", ...queue },

    "cache.statistics": status,
    "cache.line": { role: "reader", ...key },
    "cache.read": { role: "reader", ...key },
    "cache.batch": { role: "reader", ...keys, raised: writingBatch },
    "cache.write": { role: "writer", ...key },
    "cache.writeContent": { role: "writer", ...key },
    "cache.delete": { role: "writer", ...key },
    "cache.invalidate": { role: "writer", ...key },
    "cache.beginFill": { role: "writer", ...key },
    "cache.completeFill": { role: "writer", ...key, spared: true },
    "cache.extendFill": { role: "writer", ...key, spared: true },
    "cache.cancelFill": { role: "writer", ...key, spared: true },

    "ledger.status": status,
    "ledger.entries": { role: "reader", scope: "ledger" },
    "ledger.entry": { role: "reader", scope: "ledger" },
    "ledger.batches": { role: "reader", scope: "ledger" },
    "ledger.proof": { role: "reader", scope: "ledger" },
    "ledger.evidence": { role: "reader", scope: "ledger" },
    "ledger.submit": { role: "writer", scope: "ledger" },
    "ledger.misbehave": { role: "admin", scope: "all" },
  }),
);

/** The routes that answer without running an operation's handler. */
const ROUTES: Readonly<Record<string, string>> = {
  "GET /cache/:key": "cache.read",
  "GET /cluster/backup": "cluster.backup",
  "GET /metrics": "node.metrics",
  "GET /connect": "node.upgrade",
  "GET /openapi.json": "node.docs",
  "GET /ui": "node.dashboard",
  "GET /docs": "node.docs",
  "GET /docs/:file": "node.docs",
};

/** The name of such a route in {@link policy}. */
export function routeName(method: string, pattern: string): string {
  const route = `${method} ${pattern}`;
  return ROUTES[route] ?? route;
}

/** Whether the input names a session as listings show it, instead of proving its secret id. */
export function namesSession(input: Fields): boolean {
  return input.session?.startsWith("session-") === true;
}

function queuesOfReceipts({ ack_token: one, ack_tokens: several = [], held = [] }: Fields): string[] {
  return [...(one === undefined ? [] : [one]), ...several, ...held].map((receipt) => receipt.queue);
}
