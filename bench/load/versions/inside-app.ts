import { acquireLock, releaseLock } from "../../../src/api/locks.ts";
import type { CreateApplication } from "../../../src/server/application.ts";
import type { Run } from "../../../src/server/dispatch/handler.ts";
import { repeat } from "../drive.ts";

const OUTSTANDING = 64;
/** The longest idle timeout that Bun accepts. */
const TIMEOUT_SECONDS = 255;

/**
 * Adds `/inside?seconds=N`, which locks and unlocks through `run`, without transport or validation. This file is also
 * compiled into older checkouts, so it imports only modules that they have.
 */
export function withInsideLoad(createApp: CreateApplication): CreateApplication {
  return (options) => {
    const app = createApp(options);
    return {
      fetch(request, server) {
        const url = new URL(request.url);
        if (url.pathname !== "/inside") return app.fetch(request, server);
        server.timeout(request, TIMEOUT_SECONDS);
        return load(options.run, Number(url.searchParams.get("seconds")));
      },
    };
  };
}

async function load(run: Run, seconds: number): Promise<Response> {
  const pairs = Array.from({ length: OUTSTANDING }, (_, id) => {
    const lock = { lock_name: `bench-${id}`, owner: `bench-${id}` };
    const acquire = acquireLock.input.parse({ ...lock, ttl: 60, timeout: 0 });
    const release = releaseLock.input.parse(lock);
    return async (): Promise<void> => {
      await run(acquireLock, acquire, {});
      await run(releaseLock, release, {});
    };
  });
  try {
    return Response.json(await repeat(OUTSTANDING, seconds, async (id) => pairs[id]?.()));
  } catch (error) {
    return new Response(String(error), { status: 500 });
  }
}
