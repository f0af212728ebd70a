export interface FakeView {
  readonly nodeId?: string;
  readonly clusterId?: string;
  /** Client ports by member id. The members advertise only their peer addresses. */
  readonly members?: Readonly<Record<string, number>>;
}

/** Starts a server that identifies itself to a client as a node does, and passes every other request to `answer`. */
export function fakeNode(
  answer: (request: Request) => Response | Promise<Response>,
  { nodeId = "node1", clusterId = "c1", members = {} }: FakeView = {},
  port = 0,
): Bun.Server<undefined> {
  const listed = Object.entries(members).map(([id, at]) => ({
    node_id: id,
    address: null,
    peer_address: `127.0.0.1:${at + 1000}`,
  }));
  const view = { cluster_id: clusterId, node_id: nodeId, members: listed, groups: [] };
  const fetch = (request: Request) =>
    new URL(request.url).pathname === "/cluster" ? Response.json(view) : answer(request);
  return Bun.serve({ hostname: "127.0.0.1", port, fetch });
}

/** `METHOD path?query body` */
export async function requestLine(request: Request): Promise<string> {
  const { pathname, search } = new URL(request.url);
  return `${request.method} ${pathname}${search} ${await request.text()}`.trim();
}
