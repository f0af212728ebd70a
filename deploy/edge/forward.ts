import { bodyBytes } from "../../routes/http/input.ts";
import { ApiError } from "../../src/api/errors.ts";
import { Caller } from "../../src/library/client/caller.ts";
import { systemClock } from "../../src/library/client/clock.ts";
import { MufakatError } from "../../src/library/client/errors.ts";
import { type Effect, fetchOnce, type HttpRequest } from "../../src/library/client/fetch-once.ts";
import { replyFailure } from "../../src/library/client/http-transport.ts";
import type { OperationName } from "../../src/library/client/operations.ts";
import type { Link } from "../../src/library/client/transport.ts";
import { limits } from "../../src/core/kernel/limits.ts";

export interface Upstream {
  /** Client addresses of nodes, such as `https://10.0.0.1:8001`, tried in order. */
  readonly nodes: readonly string[];
  /** The gateway's own token for the cluster. Its role and grants bound what the gateway's clients can do. */
  readonly clusterToken?: string | undefined;
}

interface Forwarding {
  /** The operation whose retry rules apply. */
  readonly name: OperationName;
  /** They replace the request's own headers. */
  readonly headers: HeadersInit;
  /** How long the node may wait before it answers. */
  readonly waitMs: number;
  readonly repeatable: boolean;
}

/** Added to the client's wait to allow for forwarding and an election. */
const SLACK_MS = 10_000;

/**
 * Forwards a request byte for byte, with as many attempts as there are nodes. The client library decides when to try
 * the next one. Each request has its own client, because serverless platforms do not keep timers between requests.
 *
 * @returns a node's reply, which may be a refusal
 * @throws {ApiError} if no node answers, or the outcome is unknown
 */
export async function forward(
  { nodes, clusterToken }: Upstream,
  request: Request,
  forwarding: Forwarding,
): Promise<Response> {
  const { name, waitMs, repeatable } = forwarding;
  const urls = nodes.map((node) => new URL(node).origin);
  const headers = new Headers(forwarding.headers);
  if (clusterToken !== undefined) headers.set("authorization", `Bearer ${clusterToken}`);
  const { method, url, signal } = request;
  const body = method === "GET" || method === "HEAD" ? null : await bodyBytes(request);
  const relay = new Relay(name, url.slice(new URL(url).origin.length), { method, headers, body }, repeatable);
  const transport = async (node: string): Promise<Link> => relay.linkTo(node);
  const caller = new Caller({ urls, transport, clock: systemClock, discover: false, timeoutMs: limits.maxRetryMs });
  try {
    // The relay ignores this input. Each attempt repeats the whole wait, so `attemptMs` includes it.
    const input = { timeout: 0, wait: 0 } as never;
    const reply: unknown = await caller.call(name, input, {
      attemptMs: waitMs + SLACK_MS,
      retryMs: 0,
      repeatable,
      signal,
    });
    if ((reply as Response).status !== 401) return reply as Response;
    // A forwarded 401 would blame the client's token.
    throw new ApiError("not_ready", {
      message: "The cluster does not accept the gateway's token: its operator must set a valid GATEWAY_CLUSTER_TOKEN.",
    });
  } catch (error) {
    if (!(error instanceof MufakatError)) throw error;
    const refusal = relay.refusalFor(error);
    if (refusal !== undefined) return refusal;
    // The reason names private addresses, so only the gateway's log gets it.
    if (error.code !== "aborted") console.warn(error.message);
    throw new ApiError(error.outcome === "unknown" ? "outcome_unknown" : "no_leader");
  } finally {
    await caller.close();
  }
}

/** The transport of one request. Its output is the node's whole response. */
class Relay {
  private readonly refusals: { readonly error: MufakatError; readonly reply: Response }[] = [];

  /** @param target the path and query */
  constructor(
    private readonly name: OperationName,
    private readonly target: string,
    private readonly init: HttpRequest,
    private readonly isRepeatable: boolean,
  ) {}

  linkTo(url: string): Link {
    return {
      // The operator lists the nodes. Asking each for its identity would double the cost of a request.
      view: { cluster_id: "", node_id: url, members: [], groups: [] },
      send: ({ name, route, resolve, reject }) => {
        const withdrawal = new AbortController();
        // Any other operation is the client's probe of a silent node.
        const [target, init] = name === this.name ? [this.target, this.init] : [route.path, { method: "GET" }];
        const change = this.isRepeatable ? "change" : "unsafe";
        this.exchange(
          url,
          target,
          { ...init, signal: withdrawal.signal },
          route.isRead === true ? "read" : change,
        ).then(resolve, reject);
        return () => withdrawal.abort();
      },
      close: () => {},
    };
  }

  /** The reply in which a node reported this failure, if one did. */
  refusalFor({ url, code, status }: MufakatError): Response | undefined {
    if (status === undefined) return undefined;
    return this.refusals.findLast(({ error }) => error.url === url && error.code === code)?.reply;
  }

  private async exchange(url: string, target: string, init: HttpRequest, effect: Effect): Promise<Response> {
    const [response, bytes] = await fetchOnce(fetch, url, target, init, effect);
    const { status, headers } = response;
    const reply = new Response(bytes.length === 0 ? null : bytes, { status, headers });
    if (status < 500) return reply;
    const error = replyFailure(url, response, bytes);
    this.refusals.push({ error, reply });
    throw error;
  }
}
