/** Connects the commands to the client library, and turns its failures into the CLI's messages and exit codes. */
import { clusterStatus } from "../../../api/cluster.ts";
import { type ErrorCode, errorCodes } from "../../../api/errors.ts";
import type { OperationOutput } from "../../../api/operation.ts";
import { parseReply } from "../../../api/parse-reply.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { mayGetToken } from "../../../library/client/addresses.ts";
import { Caller, type CallOptions } from "../../../library/client/caller.ts";
import { systemClock } from "../../../library/client/clock.ts";
import { MufakatError } from "../../../library/client/errors.ts";
import { memberUrl } from "../../../library/client/member-url.ts";
import type { Input, OperationName, Output } from "../../../library/client/operations.ts";
import type { ClusterView, Link, LinkEvents } from "../../../library/client/transport.ts";
import { formatHostPort, type HostPort } from "../../../api/text/addresses.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { callNode, type NodeTarget, nodeTransport } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { CliError } from "../cli-error.ts";
import { parseHostPort, PEER_PORT_OFFSET } from "../../../node/settings/addresses.ts";
import { exitCode } from "../exit-code.ts";
import { pause } from "../pause.ts";
import type { ClusterTarget } from "./target.ts";

export type ClusterStatus = OperationOutput<typeof clusterStatus>;

export const START_ADVICE = ": start it, or choose another node with --url";

export const ATTEMPT_MS = 10_000;
const RETRY_WINDOW_MS = 2_000;
/** Exceeds the node's own timeout for two consecutive membership changes. */
const CLUSTER_CHANGE_TIMEOUT_MS = 20_000;
/**
 * How to retry a write that a node refused because it may be outdated. A node that has stalled refuses writes for about
 * a tenth of a second afterwards.
 */
const LATE = { attempts: 5, pauseMs: 250 };

/**
 * Creates the client of a command. It stays on the first node that works, and fails over to the other members. Each
 * call bounds its time with `attemptMs` and `retryMs`, so that every node is tried.
 */
export function clusterClient({ urls, ...credentials }: ClusterTarget): Caller {
  return new Caller({
    urls,
    transport: (url, events) => openLink({ url, ...credentials }, events),
    clock: systemClock,
    followLeaders: false,
    hasToken: credentials.token !== undefined,
    timeoutMs: limits.maxRetryMs,
  });
}

async function openLink({ url, ...credentials }: NodeTarget, events: LinkEvents): Promise<Link> {
  const onView = (view: ClusterView): void => events.onView(withGuessedAddresses(view));
  const link = await nodeTransport(credentials)(url, { ...events, onView }).catch((error: unknown) => {
    if (isTokenRefused(error)) throw error;
    throw new MufakatError("no_connection", unusableText(error), { url, retryable: true });
  });
  return {
    ...link,
    view: withGuessedAddresses(link.view),
    // Drop `request_id`, or the shards would have to remember every run of a command. Each of the commands' changes to
    // a queue has an idempotency key or a dedupe id, or is safe to repeat.
    send: (attempt) => link.send({ ...attempt, input: { ...attempt.input, request_id: undefined } }),
  };
}

/**
 * Guesses the missing client addresses. A wrong guess is harmless, because the client sends no request to a node of
 * another cluster.
 */
function withGuessedAddresses(view: ClusterView): ClusterView {
  const members = (view as ClusterStatus).members.map((member) => {
    const address = clientAddress(member);
    return { ...member, address: address === undefined ? null : formatHostPort(address) };
  });
  return { ...view, members };
}

/** Runs one operation on the cluster. @throws {CliError} with the node's error code, or `unreachable` */
export async function callCluster<Name extends OperationName>(
  client: Caller,
  name: Name,
  input: Input<Name>,
  options: CallOptions = {},
): Promise<Output<Name>> {
  try {
    return await client.call(name, input, { attemptMs: ATTEMPT_MS, retryMs: RETRY_WINDOW_MS, ...options });
  } catch (error) {
    throw error instanceof MufakatError ? commandError(error) : error;
  }
}

/** Options that make the cluster execute a change once, however often it is retried (rule Q1). */
export function once(): CallOptions {
  return { idempotencyKey: crypto.randomUUID() };
}

export function commandError(error: MufakatError): CliError {
  const { message, details, outcome } = error;
  const code = nodeCode(error);
  if (isRefusal(error)) {
    // The CLI built the request, so `bad_request` can only mean an invalid flag or argument.
    return new CliError(code, message, {
      details,
      cause: error,
      ...(code === "bad_request" && { exitCode: exitCode.usage }),
    });
  }
  const unavailable = { cause: error, exitCode: exitCode.unavailable };
  if (outcome === "definite") return new CliError(code, failureText(error), { ...unavailable, details });
  const warning = message.includes("may have taken effect") ? "" : " The request may have taken effect, or still may.";
  return new CliError("outcome_unknown", failureText(error) + warning, unavailable);
}

/** Whether the request itself was refused. Any other failure means that the cluster is unavailable or overloaded. */
export function isRefusal(error: MufakatError): boolean {
  const code = nodeCode(error);
  return code !== "limit" && code !== "unreachable" && errorCodes[code].status < 500;
}

/** An address that belongs to another cluster counts as unreachable. */
function nodeCode({ code, status }: MufakatError): ErrorCode {
  return isApiCode(code) && (code !== "wrong_cluster" || status !== undefined) ? code : "unreachable";
}

export function isApiCode(code: string): code is ErrorCode {
  return Object.hasOwn(errorCodes, code);
}

/** Adds advice to the generic `no_leader` message. A more specific message from the node is left unchanged. */
export function withLeaderAdvice(message: string): string {
  if (message !== errorCodes.no_leader.message) return message;
  return `${message} "mufakat status" shows whether the cluster or only a shard of its queues lacks a leader.`;
}

/** Describes a failure, starting with the node's address. */
export function failureText({ url, status, message }: MufakatError): string {
  return status === undefined ? message : `${url} answered ${status}: ${withLeaderAdvice(message)}`;
}

/** Explains why a node did not identify itself: it may be down, still be starting, or reject the Host header. */
function unusableText(error: unknown): string {
  if (!(error instanceof MufakatError)) return messageOf(error);
  if (error.code !== "no_connection") return failureText(error);
  if (error.message.includes(" TLS")) return error.message;
  return error.message.replace(/: (.*)\.$/, ` ($1)${START_ADVICE}.`);
}

/**
 * Sends a cluster change to one node. Retries only if the node refuses the write as possibly outdated, for example
 * after a stall (rule Q5). After any other failure, a retry could find the change already made.
 *
 * @throws {CliError} with the node's error code, or `unreachable`
 */
export async function submitChange<Name extends OperationName>(
  node: NodeTarget,
  name: Name,
  input: Input<Name>,
): Promise<Output<Name>> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await callNode(node, name, input, { timeoutMs: CLUSTER_CHANGE_TIMEOUT_MS });
    } catch (error) {
      if (!(error instanceof MufakatError)) throw error;
      const { message, details, status } = error;
      const isAnswer = status !== undefined || isRefusal(error);
      if (details?.["reason"] === "late" && attempt < LATE.attempts) await pause(LATE.pauseMs);
      else throw new CliError(isAnswer ? nodeCode(error) : "unreachable", message, { details });
    }
  }
}

/** Fetches a node's view of the cluster. A local read of that view needs no leader. @throws {CliError} */
export async function queryStatus(
  node: NodeTarget,
  timeoutMs: number,
  consistency: "local" | "linearizable" = "local",
): Promise<ClusterStatus> {
  try {
    const status = await callNode(node, "cluster.status", { consistency, detail: "all" }, { timeoutMs });
    const parsed = parseReply(clusterStatus.output, status);
    if (parsed.success) return parsed.data;
  } catch (error) {
    throw isTokenRefused(error) ? commandError(error) : new CliError("unreachable", unusableText(error));
  }
  throw new CliError("unreachable", `${node.url} answered 200, but is not a compatible mufakat node.`);
}

function isTokenRefused(error: unknown): error is MufakatError {
  return error instanceof MufakatError && error.status === 401;
}

/** Addresses another member like the first node, but with TLS if the token would otherwise leave the machine without. */
export function memberTarget(
  first: NodeTarget,
  cluster: ClusterStatus,
  member: ClusterStatus["members"][number],
): NodeTarget | undefined {
  if (member.node_id === cluster.node_id) return first;
  const address = clientAddress(member);
  if (address === undefined) return undefined;
  const urlWith = (isSecure: boolean): string => memberUrl(formatHostPort(address), isSecure, cluster);
  const needsTls = first.token !== undefined && !mayGetToken(urlWith(false), [first.url]);
  return { ...first, url: urlWith(needsTls || first.url.startsWith("https:")) };
}

/**
 * Returns a member's advertised client address, or else derives it from the peer port. A derived address is a guess and
 * may belong to a node of another cluster.
 *
 * @returns undefined if the peer port is too low to derive a client port
 */
function clientAddress(member: ClusterStatus["members"][number]): HostPort | undefined {
  if (member.address !== null) return parseHostPort(member.address, "address");
  const peer = parseHostPort(member.peer_address, "peer_address");
  return peer.port > PEER_PORT_OFFSET ? { host: peer.host, port: peer.port - PEER_PORT_OFFSET } : undefined;
}

/** Reads a listing to its end. */
export async function allPages<Page extends { readonly next?: string | undefined }>(
  read: (after?: string) => Promise<Page>,
): Promise<Page[]> {
  let page = await read();
  const pages = [page];
  while (page.next !== undefined) {
    page = await read(page.next);
    pages.push(page);
  }
  return pages;
}
