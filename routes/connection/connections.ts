import { readEntry } from "../../src/api/cache/entries.ts";
import { greet, RequestOptions, SUBPROTOCOL } from "../../src/api/connection.ts";
import { upgradeConnection } from "../../src/api/documents.ts";
import { ApiError, throwIfRefused } from "../../src/api/errors.ts";
import { minimal, type Operation } from "../../src/api/operation.ts";
import { nodeLimits } from "../../src/node/limits.ts";
import { FairPool } from "../../src/node/server/plumbing/access/addresses.ts";
import { checkConnections, GREETING_DISPLACED } from "../../src/node/admission.ts";
import type { CacheApi } from "../../src/node/server/features/cache/cache-api.ts";
import type { ClientSocket, SocketHandler } from "../../src/node/server/plumbing/http/request-controls.ts";
import type { NodeStatus } from "../../src/node/server/plumbing/groups/control-group.ts";
import { incarnationsOf } from "../../src/node/server/plumbing/groups/incarnations.ts";
import type { Dispatcher } from "../../src/node/server/plumbing/dispatch/dispatcher.ts";
import type { Front } from "../http/exchange.ts";
import { hasTls } from "../http/guard.ts";
import { documentRoute, type Route } from "../http/route.ts";
import { type Router, routerOf } from "../http/router.ts";
import { entryReads, valueReads } from "./cache-reads.ts";
import { type CallEndpoint, printPayload } from "./call.ts";
import { Connection, type ConnectionDependencies } from "./connection.ts";
import { afterMicrotasks, type Outbox } from "./outbox.ts";

/**
 * How often the node checks whether leaders or members have changed, and announces that to its clients. Until a client
 * hears of a new leader, the former leader forwards its requests.
 */
const ANNOUNCE_MS = 250;

/** Serves the upgrade. Like every route, it checks `Host` and `Origin` first (rule Q4). */
export function connectionRouter(front: Front, connections: Connections): Router {
  const upgrade = documentRoute("/connect", upgradeConnection, async (_, { request, controls }) => {
    const { statistics, sockets, heldSockets } = front.dispatcher;
    throwIfRefused(checkConnections(statistics.connections) ?? sockets?.refusalOfConnection(heldSockets));
    const offered = (request.headers.get("sec-websocket-protocol") ?? "").split(",").map((name) => name.trim());
    const isEncrypted = hasTls(request);
    const accept = (socket: ClientSocket): SocketHandler => connections.accept(socket, isEncrypted);
    if (offered.includes(SUBPROTOCOL) && controls?.upgrade?.(request, SUBPROTOCOL, accept) === true) {
      return new Response(null);
    }
    throw new ApiError("bad_request", { message: `This path needs a WebSocket with the subprotocol ${SUBPROTOCOL}.` });
  });
  return routerOf(front, [upgrade]);
}

/** The in-memory node sets `beforeFlush` and `hasFixedLeaders` to avoid global timers, which a test may have faked. */
interface ConnectionsOptions extends Partial<Pick<ConnectionDependencies, "beforeFlush">> {
  readonly hasFixedLeaders?: boolean;
  /** Enables the fast handlers for cache reads, and adds the cache's ring of home nodes to the announcements. */
  readonly cache?: CacheApi | undefined;
}

/** The WebSocket connections of a node: the operations that they offer, and the announcements that they all get. */
export class Connections implements ConnectionDependencies {
  readonly endpoints: ReadonlyMap<string, CallEndpoint>;
  readonly unknown: CallEndpoint;
  readonly greeting: FairPool<Connection> = new FairPool(nodeLimits.maxGreetingConnections);
  readonly beforeFlush: ConnectionDependencies["beforeFlush"];
  private readonly listeners = new Set<Outbox>();
  private announced = "";
  private timer: ReturnType<typeof setInterval> | undefined;

  /** @param offered operations of the registry */
  constructor(
    readonly dispatcher: Dispatcher,
    offered: readonly Route[],
    private readonly status: () => NodeStatus,
    private readonly options: ConnectionsOptions = {},
  ) {
    this.beforeFlush = options.beforeFlush ?? afterMicrotasks;
    const endpointOf = (operation: Operation, segments: readonly string[]): CallEndpoint => ({
      operation,
      segments,
      statistics: dispatcher.statistics.route("WS", operation.name, operation),
      attributes: { "mufakat.transport": "connection" },
      print: operation.returnsPayload === true ? printPayload : (output) => JSON.stringify(output),
    });
    const endpoints = new Map(
      offered.map(({ operation, segments }) => [operation.name, endpointOf(operation, segments)]),
    );
    for (const endpoint of Array.from(endpoints.values())) {
      const { name, echo } = endpoint.operation;
      if (echo === undefined) continue;
      const print: CallEndpoint["print"] = (output, isBinary) => endpoint.print(minimal(output, echo), isBinary);
      endpoints.set(`${name}.minimal`, { ...endpoint, print });
    }
    const reads = endpoints.get(readEntry.name);
    if (reads !== undefined && options.cache !== undefined) {
      endpoints.set(readEntry.name, { ...reads, ...entryReads(options.cache) });
      endpoints.set("cache.value", { ...reads, ...valueReads(options.cache) });
    }
    this.endpoints = endpoints;
    this.unknown = endpointOf({ ...greet, name: "(none)" }, []);
  }

  accept(socket: ClientSocket, isEncrypted: boolean): SocketHandler {
    this.dispatcher.statistics.connections++;
    const connection = new Connection(socket, this, isEncrypted);
    // If too many connections are not authenticated yet, an older one is closed. Refusing the new one instead would let
    // silent sockets lock out clients with valid tokens.
    if (this.dispatcher.access?.isRequired === true) {
      this.greeting.add(connection, socket.remoteAddress ?? "")?.refuse(new ApiError("limit", GREETING_DISPLACED));
    }
    return connection;
  }

  join(outbox: Outbox): void {
    const status = this.status();
    const view = this.viewOf(status);
    this.announce(view);
    this.listeners.add(outbox);
    if (this.options.hasFixedLeaders !== true)
      this.timer ??= setInterval(() => this.announce(this.viewOf(this.status())), ANNOUNCE_MS);
    const abilities = [...this.endpoints.keys()];
    const options = Object.keys(RequestOptions.shape);
    outbox.announce(
      JSON.stringify({ type: "welcome", version: status.version, ...view, abilities, options, binary: true }),
    );
  }

  leave(outbox: Outbox): void {
    this.dispatcher.statistics.connections--;
    this.listeners.delete(outbox);
    if (this.listeners.size > 0) return;
    clearInterval(this.timer);
    this.timer = undefined;
  }

  private announce(view: object): void {
    const frame = JSON.stringify({ type: "leaders", ...view });
    if (frame === this.announced) return;
    this.announced = frame;
    for (const outbox of this.listeners) outbox.announce(frame);
  }

  private viewOf(status: NodeStatus): object {
    const ring = this.options.cache?.ring?.();
    const { clusterId, nodeId, members, groups, clientPort } = status;
    return {
      cluster_id: clusterId,
      node_id: nodeId,
      incarnations: incarnationsOf(status),
      tls_port_offset: clientPort?.tlsPortOffset,
      members: members.map(({ nodeId: id, address, replica }) => ({ node_id: id, address: address ?? null, replica })),
      groups: groups.map(({ leader, term }) => ({ leader: leader ?? null, term })),
      cache: ring && { epoch: ring.epoch, homes: ring.nodes },
    };
  }
}
