/** The `lock`, `session` and `semaphore` commands, except `lock run`. */
import { buildRouteMap } from "@stricli/core";
import { listLocks, releaseLock } from "../../api/locks.ts";
import { listSemaphores } from "../../api/semaphores.ts";
import type { Input, Output } from "../../library/client/operations.ts";
import { CliError } from "../support/cli-error.ts";
import { allPages, once } from "../support/cluster/cluster-client.ts";
import type { CliContext } from "../context.ts";
import { fieldFlag, fieldParser, optionalFlag } from "../support/definition/flags.ts";
import { lockRunCommand } from "./lock-run.ts";
import { plain, shortDuration, tableText } from "../support/streams/output.ts";
import { validName } from "../support/definition/names.ts";
import { clientCommand } from "../support/definition/client-command.ts";
import type { CommandContext, FlagValues } from "../support/definition/command.ts";

type LockState = Output<"locks.list">["locks"][string];

const PAGE = 500;
const SHOWN_HOLDERS = 3;

const lockLsCommand = clientCommand({
  brief: "List locks and leader elections that have holders or waiters",
  details: [
    "Each page is a separate linearizable read. Durations are in lease time, which stops while there is no " +
      "leader.",
  ],
  json: "{locks: [{lock_name, status, type, fencing_token, owners, holders, waiters, queue, …}]}",
  flags: { prefix: fieldFlag(listLocks, "prefix", "List only names with this prefix", "PREFIX") },
  async run(context) {
    const { prefix = "" } = context.flags;
    const pages = await allPages((after = "") => context.call("locks.list", { prefix, after, limit: PAGE }));
    const locks = new Map(pages.flatMap((page) => Object.entries(page.locks)));
    const shown = [...locks].map(([name, state]) => ({ lock_name: name, ...state }));
    context.print({ locks: shown }, () => locksText(context, locks));
  },
});

function locksText(context: CliContext, locks: ReadonlyMap<string, LockState>): string {
  if (locks.size === 0) return "no lock is held\n";
  const head = ["lock", "mode", "token", "held by", "for", "expires in", "waiting", "longest"];
  const rows = [...locks].map(([name, { type, fencing_token: token, owners, waiters, holders, queue, election }]) => {
    const [oldest] = holders;
    const [first] = queue;
    return [
      name,
      type ?? "",
      String(token ?? ""),
      shownOwners(owners),
      oldest === undefined ? "" : shortDuration(oldest.held_for_ms),
      oldest === undefined ? "" : shortDuration(Math.max(...holders.map((holder) => holder.expires_in_ms))),
      String(waiters.length),
      first === undefined ? "" : election ? "standby" : shortDuration(first.waiting_for_ms),
    ];
  });
  return tableText(context, head, rows);
}

function shownOwners(owners: readonly string[]): string {
  const more = owners.length - SHOWN_HOLDERS;
  return `${owners.slice(0, SHOWN_HOLDERS).join(", ")}${more > 0 ? ` and ${more} more` : ""}`;
}

/** The flags that identify the grant to release. */
const releaseFlags = {
  owner: fieldFlag(releaseLock, "owner", "Owner name of the holder", "NAME"),
  session: fieldFlag(releaseLock, "session", "Session name or id of the holder", "SESSION"),
  token: tokenFlag("--token", "Release only the grant with this fencing token"),
  fencingToken: tokenFlag("--fencing-token", "Alias of --token"),
};

/**
 * Returns the request fields that identify the grant to release.
 *
 * @throws {CliError} if the flags identify no grant, or two
 */
function grantFields(
  command: string,
  { flags }: CommandContext<FlagValues<typeof releaseFlags>>,
): Omit<Input<"locks.release">, "lock_name"> {
  const { owner, session, token = flags.fencingToken } = flags;
  if ((owner ?? session ?? token) === undefined || (owner !== undefined && session !== undefined)) {
    throw new CliError(
      "usage",
      `${command} needs --token, --session or --owner; --session and --owner cannot be combined.`,
    );
  }
  if ((flags.fencingToken ?? token) !== token) {
    throw new CliError("usage", "--token and --fencing-token name different grants: give only one of them.");
  }
  return { owner, session, fencing_token: token === undefined ? undefined : Number(token) };
}

function tokenFlag(flag: `--${string}`, brief: string) {
  return optionalFlag(
    brief,
    "N",
    fieldParser(flag, () => releaseLock.input.shape.fencing_token),
  );
}

const lockReleaseCommand = clientCommand({
  brief: "Release a lock on behalf of its holder",
  details: [
    'Identify the grant by the token or holder that "mufakat lock ls" prints. A token never releases a newer ' +
      "grant. Use --session for a holder such as session-19, --owner for a named holder, and --token for an " +
      "anonymous one. Shared holders have one token in common, so also name the holder.",
  ],
  json: "{status, lock_name, released_by, fencing_token, granted_to}",
  args: [{ brief: "Name of the lock", placeholder: "NAME" }],
  flags: releaseFlags,
  async run(context, name) {
    const input = { lock_name: validName("lock", name), ...grantFields("lock release", context) };
    const released = await context.call("locks.release", input, once());
    const next = released.granted_to === null ? "" : `; granted to ${released.granted_to.join(", ")}`;
    context.print(released, plain`released ${name}, which ${released.released_by} held${next}\n`);
  },
});

const sessionLsCommand = clientCommand({
  brief: "List sessions",
  details: [
    "Shows public session names, never the secret ids. Durations are in lease time, which stops while there " +
      "is no leader.",
  ],
  json: "{sessions: [{session, ttl_ms, expires_in_ms, holds, waiters}]}",
  async run(context) {
    const pages = await allPages((after) => context.call("sessions.list", { after }));
    const sessions = pages.flatMap((page) => page.sessions);
    context.print({ sessions }, () => sessionsText(context, sessions));
  },
});

function sessionsText(context: CliContext, sessions: Output<"sessions.list">["sessions"]): string {
  if (sessions.length === 0) return "no session is open\n";
  const rows = sessions.map(({ session, ttl_ms: ttlMs, expires_in_ms: leftMs, holds, waiters }) => [
    session,
    shortDuration(ttlMs),
    shortDuration(leftMs),
    String(holds),
    String(waiters),
  ]);
  return tableText(context, ["session", "ttl", "expires in", "holds", "waits for"], rows);
}

const sessionCloseCommand = clientCommand({
  brief: "Close a session and release everything it holds",
  details: ['This frees the lock of a hung "mufakat lock run". If that process resumes, it stops its command.'],
  json: "{status, session, released, released_semaphores}",
  args: [{ brief: 'Session name from "session ls", or session id', placeholder: "SESSION" }],
  async run(context, session) {
    const closed = await context.call("sessions.close", { session: validName("session", session) }, once());
    const held = [...closed.released, ...closed.released_semaphores.map((name) => `permits of ${name}`)];
    const text = plain`${session} was closed, and released ${held.length === 0 ? "nothing" : held.join(", ")}\n`;
    context.print(closed, text);
  },
});

const semaphoreLsCommand = clientCommand({
  brief: "List semaphores that have holders or waiters",
  details: ['"mufakat semaphore show" lists all holders and waiters of one semaphore.'],
  json: "{semaphores: [{semaphore, limit, available, holders, queue}]}",
  flags: { prefix: fieldFlag(listSemaphores, "prefix", "List only names with this prefix", "PREFIX") },
  async run(context) {
    const { prefix = "" } = context.flags;
    const pages = await allPages((after = "") => context.call("semaphores.list", { prefix, after, limit: PAGE }));
    const semaphores = pages.flatMap((page) => page.semaphores);
    context.print({ semaphores }, () => semaphoresText(context, semaphores));
  },
});

function semaphoresText(context: CliContext, semaphores: Output<"semaphores.list">["semaphores"]): string {
  if (semaphores.length === 0) return "no permits are held\n";
  const rows = semaphores.map(({ semaphore, limit, available, holders, queue }) => [
    semaphore,
    `${available} of ${limit}`,
    shownOwners(holders.map(({ owner }) => owner)),
    shownOwners(queue.map(({ owner }) => owner)),
    queue[0] === undefined ? "" : shortDuration(queue[0].waiting_for_ms),
  ]);
  return tableText(context, ["semaphore", "free", "held by", "waiting", "longest"], rows);
}

const semaphoreName = { brief: "Name of the semaphore", placeholder: "NAME" };

const semaphoreShowCommand = clientCommand({
  brief: "Show the holders and waiters of a semaphore",
  details: ["Durations are in lease time, which stops while there is no leader."],
  json: "{semaphore, limit, available, holders, queue, as_of_index}",
  args: [semaphoreName],
  async run(context, name) {
    const shown = await context.call("semaphores.inspect", { semaphore: validName("semaphore", name) });
    context.print(shown, () => semaphoreText(context, shown));
  },
});

const semaphoreReleaseCommand = clientCommand({
  brief: "Release permits on behalf of their holder",
  details: ['Releases all permits of one grant, identified as for "mufakat lock release".'],
  json: "{status, semaphore, released_by, fencing_token, granted_to}",
  args: [semaphoreName],
  flags: releaseFlags,
  async run(context, name) {
    const input = { ...grantFields("semaphore release", context), semaphore: validName("semaphore", name) };
    const released = await context.call("semaphores.release", input, once());
    const next = released.granted_to === null ? "" : `; granted to ${released.granted_to.join(", ")}`;
    context.print(released, plain`released the permits of ${name} that ${released.released_by} held${next}\n`);
  },
});

export const semaphoreRoutes = buildRouteMap({
  routes: { ls: semaphoreLsCommand, show: semaphoreShowCommand, release: semaphoreReleaseCommand },
  aliases: { list: "ls" },
  docs: { brief: "Inspect semaphores and release permits" },
});

function semaphoreText(context: CliContext, semaphore: Output<"semaphores.inspect">): string {
  const { limit, available, holders, queue } = semaphore;
  if (limit === null) return "no permits are held\n";
  const rows = holders.map(({ owner, permits, fencing_token: token, held_for_ms: heldMs, expires_in_ms: leftMs }) => [
    owner,
    String(permits),
    String(token),
    shortDuration(heldMs),
    shortDuration(leftMs),
  ]);
  const table = tableText(context, ["held by", "permits", "token", "for", "expires in"], rows);
  const waiters = queue.map((each) => [each.owner, String(each.permits), shortDuration(each.waiting_for_ms)]);
  const waiting = waiters.length === 0 ? "" : tableText(context, ["waiting", "permits", "for"], waiters);
  return `${table}${waiting}${available} of ${limit} free, ${queue.length} waiting\n`;
}

export const lockRoutes = buildRouteMap({
  routes: { run: lockRunCommand, ls: lockLsCommand, release: lockReleaseCommand },
  aliases: { list: "ls" },
  docs: { brief: "Run a command under a distributed lock; list and release locks" },
});

export const sessionRoutes = buildRouteMap({
  routes: { ls: sessionLsCommand, close: sessionCloseCommand },
  aliases: { list: "ls" },
  docs: { brief: "List and close sessions" },
});
