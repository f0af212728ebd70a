import type { Hono } from "hono";
import { z } from "zod";
import { readEntry } from "../../src/api/cache/entries.ts";
import { RequestOptions, SUBPROTOCOL } from "../../src/api/connection.ts";
import { ApiError } from "../../src/api/errors.ts";
import { printJsonText } from "../../src/api/json-text.ts";
import { limits } from "../../src/kernel/limits.ts";
import { FairPool } from "../../src/server/access/addresses.ts";
import { overLimit } from "../../src/server/access/refusals.ts";
import type { ClientSocket, SocketHandler } from "../../src/server/application.ts";
import type { NodeStatus } from "../../src/server/cluster/control-group.ts";
import { endpoint, type EndpointTools, type HttpEnv } from "../http/endpoint.ts";
import { hasTls } from "../http/guard.ts";
import type { OfferedOperation } from "./call.ts";
import { Connection, type ConnectionHost } from "./connection.ts";
import type { Outbox } from "./outbox.ts";

/** How often the leaders are compared with the last announcement. Until then a former leader forwards requests. */
const ANNOUNCE_MS = 250;

/** Serves the upgrade. Like every route, it checks `Host` and `Origin` first (rule Q4). */
export function connectionRoutes(api: Hono<HttpEnv>, tools: EndpointTools, connections: Connections): void {
  const pattern = "/connect";
  const handler = endpoint(tools, z.strictObject({}), "GET", pattern, { withoutHead: true }, async (c) => {
    if (tools.statistics.connections >= limits.maxConnections) {
      const message = `This node already has ${limits.maxConnections} connections: use one client per process.`;
      throw new ApiError("limit", { message, details: { limit: "maxConnections" } });
    }
    const offered = (c.req.header("sec-websocket-protocol") ?? "").split(",").map((name) => name.trim());
    const isEncrypted = hasTls(c.req.raw);
    const accept = (socket: ClientSocket): SocketHandler => connections.accept(socket, isEncrypted);
    if (offered.includes(SUBPROTOCOL) && c.env?.upgrade?.(c.req.raw, SUBPROTOCOL, accept) === true) {
      return new Response(null);
    }
    throw new ApiError("bad_request", { message: `This path needs a WebSocket with the subprotocol ${SUBPROTOCOL}.` });
  });
  api.get(pattern, handler);
}

/** The WebSocket connections of a node: the operations that they offer, and the announcements that they all get. */
export class Connections implements ConnectionHost {
  readonly operations = new Map<string, OfferedOperation>();
  readonly greeting: FairPool<Connection> = new FairPool(limits.maxGreetingConnections);
  private readonly listeners = new Set<Outbox>();
  private announced = "";
  private timer: ReturnType<typeof setInterval> | undefined;

  /** @param tools with all routes registered */
  constructor(
    readonly tools: Pick<EndpointTools, "run" | "access" | "statistics" | "served">,
    private readonly status: () => NodeStatus,
    readonly onInternalError: ConnectionHost["onInternalError"],
  ) {
    for (const { operation, options } of tools.served) {
      // The route of a cache read has its own reply, and an input that only makes sense over HTTP.
      const isCacheRead = operation.name === readEntry.name;
      this.operations.set(operation.name, {
        operation: isCacheRead ? readEntry : operation,
        options,
        statistics: tools.statistics.route("WS", operation.name),
        print: isCacheRead || options.keepsJson === true ? printJsonText : JSON.stringify,
      });
    }
  }

  accept(socket: ClientSocket, isEncrypted: boolean): SocketHandler {
    this.tools.statistics.connections++;
    const connection = new Connection(socket, this, isEncrypted);
    // Refusing the newcomer instead would let silent sockets lock out valid tokens.
    if (this.tools.access?.isRequired === true) {
      this.greeting.add(connection, socket.remoteAddress ?? "")?.refuse(overLimit("maxGreetingConnections"));
    }
    return connection;
  }

  join(outbox: Outbox): void {
    const status = this.status();
    this.announce(status);
    this.listeners.add(outbox);
    this.timer ??= setInterval(() => this.announce(this.status()), ANNOUNCE_MS);
    const abilities = [...this.operations.keys()];
    const options = Object.keys(RequestOptions.shape);
    outbox.announce(
      JSON.stringify({ type: "welcome", version: status.version, ...viewOf(status), abilities, options }),
    );
  }

  leave(outbox: Outbox): void {
    this.tools.statistics.connections--;
    this.listeners.delete(outbox);
    if (this.listeners.size > 0) return;
    clearInterval(this.timer);
    this.timer = undefined;
  }

  private announce(status: NodeStatus): void {
    const frame = JSON.stringify({ type: "leaders", ...viewOf(status) });
    if (frame === this.announced) return;
    this.announced = frame;
    for (const outbox of this.listeners) outbox.announce(frame);
  }
}

function viewOf({ clusterId, nodeId, members, groups, clientPort }: NodeStatus): object {
  return {
    cluster_id: clusterId,
    node_id: nodeId,
    tls_port_offset: clientPort?.tlsPortOffset,
    members: members.map((member) => ({ node_id: member.nodeId, address: member.address ?? null })),
    groups: groups.map(({ leader, term }) => ({ leader: leader ?? null, term })),
  };
}
