import { limits } from "../../../src/core/kernel/limits.ts";
import type { Endpoints, PushReply, PushRequest } from "../../../src/node/server/features/push/endpoints.ts";

/** Pushes through the simulated `fetch`. It stands in for `NetworkEndpoints`, which needs real sockets, and has no guard. */
export function simulatedEndpoints(): Endpoints {
  const closing = new AbortController();
  return {
    refusalOf: async () => undefined,
    async post({ url, headers, body, startByMs, timeoutMs }: PushRequest): Promise<PushReply> {
      if (performance.now() >= startByMs) {
        return { status: "unsent", why: `The endpoint could not be reached within ${limits.maxPushStartMs} ms.` };
      }
      const late = new AbortController();
      const timer = setTimeout(() => late.abort(), timeoutMs);
      try {
        const signal = AbortSignal.any([late.signal, closing.signal]);
        const response = await fetch(url, { method: "POST", headers, body: body.slice(), signal });
        const header = (name: string): string | undefined => response.headers.get(name) ?? undefined;
        return { status: response.status, header, body: await response.text() };
      } catch (error) {
        if (late.signal.aborted) return { status: "late", why: `The endpoint did not answer within ${timeoutMs} ms.` };
        const { code = "closed" } = error as { code?: string };
        if (code === "ECONNREFUSED") return { status: "unsent", why: `The endpoint cannot be reached (${code}).` };
        return { status: "cut", why: `The endpoint broke off (${code}).` };
      } finally {
        clearTimeout(timer);
      }
    },
    close: () => closing.abort(),
  };
}
