import { HOST } from "../servers/loopback.ts";
import { type Rate, repeat } from "./closed-loop.ts";
import { HttpConnection } from "./http-connection.ts";

type Step = (connection: HttpConnection, number: number) => Promise<unknown>;

/** Clients with one connection each, spread evenly over some servers. */
export class HttpClients implements Disposable {
  private constructor(readonly connections: readonly HttpConnection[]) {}

  static async open(ports: readonly number[], count: number): Promise<HttpClients> {
    const open = (client: number): Promise<HttpConnection> =>
      HttpConnection.open(HOST, ports[client % ports.length] ?? 0);
    return new HttpClients(await Promise.all(Array.from({ length: count }, (_, client) => open(client))));
  }

  at(client: number): HttpConnection {
    return this.connections[client] as HttpConnection;
  }

  /** Each client repeats the step, which receives the client's index. */
  repeat(seconds: number, step: Step): Promise<Rate> {
    return repeat(this.connections.length, seconds, (client) => step(this.at(client), client));
  }

  /** Runs the step once for each of 0…count−1, on whichever client is free. */
  async share(count: number, step: Step): Promise<void> {
    let next = 0;
    const work = async (connection: HttpConnection): Promise<void> => {
      while (next < count) await step(connection, next++);
    };
    await Promise.all(this.connections.map(work));
  }

  [Symbol.dispose](): void {
    for (const connection of this.connections) connection.close();
  }
}
