import { expect, test } from "bun:test";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { AddressGuard } from "../../../../../src/node/server/features/push/address-guard.ts";
import { AllowedTargets } from "../../../../../src/node/server/features/push/allowed-targets.ts";
import { NetworkEndpoints } from "../../../../../src/node/server/features/push/network-endpoints.ts";

const TIMEOUT_MS = 200;

test("an answer that arrived in time counts, although the node stalled until after its time limit", async () => {
  await using server = createServer((socket) =>
    socket.once("data", () => {
      socket.end("HTTP/1.1 204 No Content\r\n\r\n");
      Bun.sleepSync(TIMEOUT_MS + 50);
    }),
  ).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const guard = new AddressGuard({
    allowed: AllowedTargets.loopback(),
    resolve: async () => ["127.0.0.1"],
    clusterAddresses: () => [],
    localAddresses: () => [],
  });
  const endpoints = new NetworkEndpoints(guard, async () => {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect");
    return socket;
  });
  const request = { queue: "q", url: new URL(`http://127.0.0.1:${port}`), headers: {}, body: new Uint8Array(1) };
  const reply = await endpoints.post({ ...request, startByMs: performance.now() + 5_000, timeoutMs: TIMEOUT_MS });
  endpoints.close();
  expect(reply.status).toBe(204);
});
