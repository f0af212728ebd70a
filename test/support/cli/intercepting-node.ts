import { fakeNode } from "./fake-node.ts";

/** Answers one request. `forward` passes it to the real node. */
export type Interceptor = (path: string, forward: () => Promise<Response>) => Promise<Response>;

/** Starts a proxy before a node, with which a test acts between the requests of a command. */
export function interceptingNode(url: string, intercept: Interceptor): Bun.Server<undefined> {
  return fakeNode(async (request) => {
    const { pathname, search } = new URL(request.url);
    const headers = new Headers(request.headers);
    headers.delete("host");
    const { method } = request;
    const body = method === "GET" ? null : await request.text();
    return intercept(pathname, () => fetch(url + pathname + search, { method, headers, body }));
  });
}
