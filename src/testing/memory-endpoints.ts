import { messageOf } from "../core/kernel/thrown.ts";
import { onAbort } from "../library/client/abort.ts";
import type { Endpoints, PushReply, PushRequest } from "../node/server/features/push/endpoints.ts";
import type { MemoryClock } from "./memory-clock.ts";
import type { RunningHandlers } from "./running-handlers.ts";

/** Answers the requests of the in-memory cluster's pushes. */
export type PushFetch = (request: Request) => Response | Promise<Response>;

const NO_FETCH =
  "The in-memory cluster pushes to a function: create it with memoryCluster({ fetch: (request) => app.fetch(request) }).";

/** Delivers pushes to the test's `fetch`. If `fetch` throws, the endpoint counts as unreachable. */
export function memoryEndpoints(
  fetch: PushFetch | undefined,
  clock: MemoryClock,
  handlers: RunningHandlers,
): Endpoints {
  const closing = new AbortController();
  const exchange = async ({ url, headers, body }: PushRequest, signal: AbortSignal): Promise<PushReply> => {
    try {
      const response = await (fetch as PushFetch)(
        new Request(url, { method: "POST", headers, body: body.slice(), signal }),
      );
      const header = (name: string): string | undefined => response.headers.get(name) ?? undefined;
      return { status: response.status, header, body: response.ok ? "" : await response.text() };
    } catch (error) {
      return {
        status: "unsent",
        why: `The endpoint cannot be reached (${messageOf(error).slice(0, 200).toWellFormed()}).`,
      };
    }
  };
  return {
    refusalOf: async () => (fetch === undefined ? NO_FETCH : undefined),
    async post(request) {
      const { promise, resolve } = Promise.withResolvers<PushReply>();
      const connection = new AbortController();
      const cut = (): void => {
        resolve({ status: "late", why: `The endpoint did not answer within ${request.timeoutMs} ms.` });
        connection.abort();
      };
      const cleanUps = [
        handlers.begin(request.queue),
        clock.after(request.timeoutMs, cut),
        onAbort(closing.signal, cut),
      ];
      void exchange(request, connection.signal).then(resolve);
      const reply = await promise;
      for (const cleanUp of cleanUps) cleanUp();
      return reply;
    },
    close: () => closing.abort(),
  };
}
