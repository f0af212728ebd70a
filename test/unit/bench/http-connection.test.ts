import { expect, test } from "bun:test";
import { HttpConnection } from "../../../bench/load/clients/http-connection.ts";
import { lateError } from "../../../src/node/server/plumbing/dispatch/stalls.ts";

test("HttpConnection sends and receives bodies larger than the socket buffer", async () => {
  using server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: async (request) => new Response(await request.text()),
  });
  const connection = await HttpConnection.open("127.0.0.1", server.port ?? 0);
  for (const bytes of [0, 100, 8_000_000, 10]) {
    const body = "x".repeat(bytes);
    const reply = await connection.request("POST", "/", body);
    expect(reply.status).toBe(200);
    expect(reply.body === body).toBe(true);
  }
  connection.close();
});

test("HttpConnection repeats a call that was refused as late, and no other", async () => {
  const replies = [
    Response.json(lateError().body(), { status: 503 }),
    new Response("done"),
    new Response("down", { status: 503 }),
  ];
  using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => replies.shift()! });
  const connection = await HttpConnection.open("127.0.0.1", server.port ?? 0);
  expect(await connection.call("POST", "/")).toBe("done");
  await expect(connection.call("POST", "/")).rejects.toThrow("503 down");
  connection.close();
});
