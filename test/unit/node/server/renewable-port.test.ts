import { afterAll, beforeAll, describe, expect, mock, spyOn, test } from "bun:test";
import { join } from "node:path";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { type Fetch, startHttpServer } from "../../../../src/node/server/plumbing/http/http-server.ts";
import type { SocketHandler } from "../../../../src/node/server/plumbing/http/request-controls.ts";
import { writeCertificates } from "../../../../src/node/server/plumbing/tls/key-directory.ts";
import { readOutsideCertificate } from "../../../../src/node/server/plumbing/tls/outside-certificate.ts";
import { fingerprintOf, presentedAt } from "../../../support/cluster/presented-certificate.ts";
import { eventually } from "../../../support/eventually.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

const keys = temporaryDirectory();
const loopback = { host: "127.0.0.1", port: 0 };
const tls = { rejectUnauthorized: false };
const fileOf = (turn: number): string => join(keys.path, `${turn % 2 === 0 ? "a" : "b"}.tls.pem`);

function pemOf(turn: number): { key: string; cert: string } {
  return readOutsideCertificate({ cert: fileOf(turn), key: fileOf(turn) }).pem;
}

beforeAll(() => writeCertificates(keys.path, "test", new Map(["a", "b"].map((id) => [id, loopback]))));
afterAll(() => keys[Symbol.dispose]());

/** A server with WebSockets that stay open, and a clock that the test advances. */
function start(handler: Partial<SocketHandler> = {}) {
  const answer: Fetch = (request, controls) => {
    controls.upgrade(request, "test", (socket) => ({
      received: (frame) => void socket.send(String(frame)),
      hasCalls: false,
      drained() {},
      closed() {},
      stop: async () => socket.close(1001, "stopping"),
      ...handler,
    }));
    return new Response();
  };
  const realNow = performance.now.bind(performance);
  let skippedMs = 0;
  const clock = spyOn(performance, "now").mockImplementation(() => realNow() + skippedMs);
  const serve = spyOn(Bun, "serve");
  const server = startHttpServer(loopback, answer, (error) => expect(error).toBeUndefined(), 240, {
    pem: pemOf(0),
    isRequired: true,
    secondPort: undefined,
  });
  const { port } = server.address;
  return {
    server,
    port,
    first: serve.mock.results[0]?.value as ReturnType<typeof Bun.serve>,
    skip: (ms: number): void => void (skippedMs += ms),
    async open(): Promise<WebSocket> {
      const socket = new WebSocket(`wss://127.0.0.1:${port}`, { protocol: "test", tls } as never);
      await eventually(() => socket.readyState === WebSocket.OPEN, { what: "the WebSocket" });
      return socket;
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await server.stop(0);
      clock.mockRestore();
      serve.mockRestore();
    },
  };
}

describe.if(process.platform === "linux")("a renewed certificate", () => {
  test("leaves open WebSockets alone, up to a limit of listeners, and a stop ends them all", async () => {
    await using node = start();
    const sockets: WebSocket[] = [];
    for (let turn = 1; turn <= nodeLimits.maxRetiredListeners + 2; turn++) {
      sockets.push(await node.open());
      node.skip(5_000);
      expect([node.server.present(pemOf(turn)), node.server.present(pemOf(turn + 1))]).toEqual([true, false]);
      expect(await presentedAt(node.port)).toBe(fingerprintOf(fileOf(turn)));
    }
    const closed = () => sockets.filter(({ readyState }) => readyState === WebSocket.CLOSED);
    await eventually(() => closed().length > 0, { what: "the end of the oldest" });
    expect(closed()).toEqual([sockets[0]!]);
    const echo = new Promise((resolve) => sockets[1]!.addEventListener("message", ({ data }) => resolve(data)));
    sockets[1]!.send("still here");
    expect(await echo).toBe("still here");
    await node.server.stop(100);
    await eventually(() => closed().length === sockets.length, { what: "the end of all" });
  });

  // Rule L7. Only the handler's `stop` cancels these waiters before the node exits.
  test("does not hide the waiters of a broken connection from a stop", async () => {
    const stop = mock(async () => {});
    await using node = start({ hasCalls: true, stop });
    using close = spyOn(node.first, "stop");
    const socket = await node.open();
    node.server.present(pemOf(1));
    node.skip(5_000);
    node.server.present(pemOf(2));
    socket.close();
    await close.mock.results[0]!.value;
    await new Promise(setImmediate);
    await node.server.stop(0);
    expect(stop).toHaveBeenCalledTimes(1);
  });

  test("moves HTTP clients to new connections, and closes the former listener once it is idle", async () => {
    await using node = start();
    using stop = spyOn(node.first, "stop");
    const ask = async () => (await fetch(`https://127.0.0.1:${node.port}`, { tls })).headers.get("connection");
    expect(await ask()).toBeNull();
    node.server.present(pemOf(1));
    expect([await ask(), await ask()]).toEqual(["close", null]);
    expect(stop).not.toHaveBeenCalled();
    node.skip(240_000);
    await eventually(() => stop.mock.calls.length > 0, { what: "the close" });
    expect(await presentedAt(node.port)).toBe(fingerprintOf(fileOf(1)));
  });

  test("that the runtime refuses leaves the former one in place", async () => {
    await using node = start();
    expect(() => node.server.present({ key: pemOf(0).key, cert: pemOf(1).cert })).toThrow();
    expect(await presentedAt(node.port)).toBe(fingerprintOf(fileOf(0)));
    expect(node.server.present(pemOf(1))).toBeTrue();
    expect(await presentedAt(node.port)).toBe(fingerprintOf(fileOf(1)));
  });

  test("gives no connection to a listener that joins the port, and the next renewal reports it", async () => {
    await using node = start();
    const bind = () =>
      Bun.serve({ hostname: loopback.host, port: node.port, reusePort: true, fetch: () => new Response() });
    expect(bind).toThrow();
    node.server.present(pemOf(1));
    const script = `Bun.serve({ hostname: "127.0.0.1", port: ${node.port}, reusePort: true, fetch() {} }); console.log()`;
    await using other = Bun.spawn([process.execPath, "-e", script]);
    await other.stdout.getReader().read();
    node.skip(5_000);
    expect(() => node.server.present(pemOf(2))).toThrow("another process listens");
    for (let count = 0; count < 8; count++) expect(await presentedAt(node.port)).toBe(fingerprintOf(fileOf(1)));
  });
});
