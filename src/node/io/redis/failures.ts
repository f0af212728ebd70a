import type { HostPort } from "../../../api/text/addresses.ts";
import { UNKNOWN_ENDPOINT } from "./cluster-slots.ts";

/** `outcome_unknown`: the command may have run. The other codes guarantee that it had no effect (rule Q2). */
export type RedisFailure = "store_unavailable" | "store_full" | "outcome_unknown";

export class RedisError extends Error {
  override name = "RedisError";

  constructor(
    readonly code: RedisFailure,
    message: string = code,
  ) {
    super(message);
  }
}

const MOVING = "is moving the key's slot, which is unavailable until the migration ends: see redis-cli --cluster check";

/** Redis error codes that guarantee that the command had no effect. */
const REFUSALS: Readonly<Record<string, string>> = {
  READONLY: "is a replica and rejects writes",
  LOADING: "is still loading its data",
  BUSY: "is busy with a script",
  MASTERDOWN: "is a replica without its primary",
  CLUSTERDOWN: "is part of a Cluster that is down, or has no primary for the key's slot",
  NOREPLICAS: "has too few replicas to take writes",
  MISCONF: "cannot write to its disk",
  NOAUTH: "requires a password",
  WRONGPASS: "rejects the password",
  NOPERM: "denies a required permission",
  MOVED: "is part of a Cluster, and another server has the key's slot",
  ASK: MOVING,
  TRYAGAIN: MOVING,
};

/** NOPERM, and its variants inside scripts. */
const FORBIDDEN = /^NOPERM|The user executing the script can't|ACL failure in script/;

/** Redis before version 7 wraps errors raised inside a script. */
const IN_SCRIPT = /^ERR Error running script .*: -?([A-Z]+ .*)$/;

/** Whether the error is an ACL denial. */
export function isForbidden(message: string): boolean {
  return FORBIDDEN.test(message);
}

/** The connection refused the command before a byte of it was written. */
const UNSENT = "Stream isn't writeable";

/**
 * Maps a Redis error to a definite failure or to `outcome_unknown` (rule Q2).
 *
 * @param isChange whether the command has effects, which may have been applied if there was no reply
 * @returns undefined if the error comes from the command itself rather than from a Redis failure
 */
export function toRedisError(error: unknown, isChange: boolean, shown: string): RedisError | undefined {
  if (!(error instanceof Error)) return undefined;
  const { message, name } = error;
  if (name === "ReplyError") {
    const [first = ""] = (IN_SCRIPT.exec(message)?.[1] ?? message).split(" ", 1);
    const code = isForbidden(message) ? "NOPERM" : first;
    // The denial interrupted the script, which may have been partly applied.
    if (code !== first && isChange) return new RedisError("outcome_unknown");
    if (code === "OOM") return new RedisError("store_full", fullSentence(shown));
    const reason = code === "WRONGTYPE" ? foreignKey(message) : REFUSALS[code];
    return reason === undefined ? undefined : new RedisError("store_unavailable", `${shown} ${reason}.`);
  }
  if (isChange && !message.startsWith(UNSENT)) return new RedisError("outcome_unknown");
  return unreachable(shown, "the connection was lost");
}

/**
 * How to retry a command that did not run. `moved`: another server owns the slot from now on. `ask`: send only this
 * request to another server, which is importing the slot. `later`: wait, and route the command again.
 */
export type Detour = { readonly type: "moved" | "ask"; readonly to: HostPort } | { readonly type: "later" };

/** @param from the server that replied, whose host a redirection may omit */
export function detourOf(error: unknown, from: HostPort): Detour | undefined {
  if (!(error instanceof Error)) return undefined;
  const { message } = error;
  if (/^(TRYAGAIN|CLUSTERDOWN|READONLY|LOADING) /.test(message) || message.startsWith(UNSENT)) return { type: "later" };
  const [, code, host, port] = /^(MOVED|ASK) \d+ (.*):(\d+)$/.exec(message) ?? [];
  if (code === undefined) return undefined;
  // The redirection has no usable host. Wait for the next poll of the Cluster's slots, which lists that server by its
  // IP address.
  if (host === UNKNOWN_ENDPOINT) return { type: "later" };
  return { type: code === "ASK" ? "ask" : "moved", to: { host: host || from.host, port: Number(port) } };
}

/** Queue scripts append the offending key to WRONGTYPE. */
function foreignKey(message: string): string {
  const found = /WRONGTYPE (\S+:\{.*?\}:\w+)/.exec(message)?.[1];
  const key = found === undefined ? "a required key" : JSON.stringify(found);
  return `has a value of the wrong type at ${key}: another program writes there`;
}

/** Appends a remedy to common connection errors. */
export function withRemedy(reason: string, isSecure: boolean): string {
  if (isSecure && /self.signed|unable to (get|verify)/i.test(reason)) {
    return `${reason}: set NODE_EXTRA_CA_CERTS to its CA certificate file`;
  }
  if (isSecure && /altnames/i.test(reason)) return `${reason}: set --redis-tls-name to a name in the certificate`;
  if (isSecure && /does not answer|ETIMEDOUT/.test(reason))
    return `${reason} over TLS: for a Redis without TLS, use redis://`;
  if (!isSecure && reason.includes("ECONNRESET")) return `${reason}: for a Redis that requires TLS, use rediss://`;
  return reason;
}

export function unreachable(shown: string, reason: string): RedisError {
  return new RedisError("store_unavailable", `${shown} is unreachable (${reason}). The request had no effect.`);
}

function fullSentence(shown: string): string {
  return `${shown} has reached its maxmemory, and the request had no effect. Free some memory or raise the limit.`;
}
