import { appOver } from "../http/app.ts";
import { LocalControlGroup } from "../engine/local-control-group.ts";
import { MemoryCache } from "./memory-cache.ts";

/** An in-process node that serves the real HTTP API over an in-memory cache. */
export class CacheNode implements AsyncDisposable {
  readonly cache = new MemoryCache();
  readonly url: string;
  /** Sees each request first. If it returns a response, the node does not get the request. */
  intercept: (request: Request) => Response | Promise<Response> | undefined = () => undefined;
  private readonly server: Bun.Server<undefined>;

  constructor() {
    const { app } = appOver(new LocalControlGroup(), undefined, undefined, this.cache);
    const fetch = (request: Request) => this.intercept(request) ?? app.fetch(request, {});
    this.server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
    this.url = `http://127.0.0.1:${this.server.port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.server.stop(true);
  }
}
