import { appOver } from "../http/app.ts";
import { LocalControlGroup } from "../engine/local-control-group.ts";
import { ScriptedQueues } from "./scripted-queues.ts";

/** An in-process node that serves the real HTTP API over the embedded queues. */
export class QueueNode implements AsyncDisposable {
  readonly queues = new ScriptedQueues();
  readonly url: string;
  /** Sees each request first. If it returns a response, the node does not get the request. */
  intercept: (request: Request) => Response | Promise<Response> | undefined = () => undefined;
  private readonly server: Bun.Server<undefined>;

  constructor() {
    const { app } = appOver(new LocalControlGroup(), undefined, this.queues);
    this.server = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: (request, server) => {
        server.timeout(request, 0);
        return this.intercept(request) ?? app.fetch(request, {});
      },
    });
    this.url = `http://127.0.0.1:${this.server.port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.server.stop(true);
  }
}
