/**
 * Serves the scenarios under Node, Bun and Deno, on the port in its argument. It stops listening after `closeAll`, so
 * the process exits unless a client keeps it alive.
 */
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import { answer } from "./scenarios.ts";

const server = createServer((request, response) => void serve(request, response));
server.listen(Number(process.argv[2]), "127.0.0.1");

async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const body = await text(request);
  response.setHeader("connection", "close").end(request.method === "POST" ? await answer(body) : "");
  if (body.includes("closeAll")) server.close();
}
