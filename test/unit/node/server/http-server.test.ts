import { afterEach, describe, expect, spyOn, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { PassingStartError } from "../../../../src/core/kernel/start-error.ts";
import {
  type Fetch,
  type HttpServer,
  QUIET_MS,
  startHttpServer,
} from "../../../../src/node/server/plumbing/http/http-server.ts";
import { appOver } from "../../../support/http/app.ts";
import { LocalControlGroup } from "../../../support/engine/local-control-group.ts";
import { has } from "../../../support/needs.ts";

const loopback = { host: "127.0.0.1", port: 0 };
const running: HttpServer[] = [];

function start(fetch: Fetch, onInternalError: (error: unknown) => void = () => undefined, idleSeconds?: number) {
  const server = startHttpServer(loopback, fetch, onInternalError, idleSeconds);
  running.push(server);
  return { server, url: `http://127.0.0.1:${server.address.port}` };
}

/** @returns everything received until the server closes the connection */
async function exchange(port: number, request: string): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  let reply = "";
  await Bun.connect({
    hostname: "127.0.0.1",
    port,
    socket: {
      open: (socket) => void socket.write(request),
      data: (_socket, data) => void (reply += data.toString()),
      close: () => resolve(reply),
    },
  });
  return promise;
}

async function eventually(holds: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + 5000;
  while (!holds()) {
    if (performance.now() > deadlineMs) throw new Error("timed out waiting for the condition");
    await Bun.sleep(2);
  }
}

afterEach(async () => {
  await Promise.all(running.splice(0).map((server) => server.stop(0)));
});

describe("a failure to listen is reported in one sentence", () => {
  test("for a port that is taken", () => {
    const { server } = start(() => new Response());
    const again = () =>
      startHttpServer(
        server.address,
        () => new Response(),
        () => undefined,
      );
    expect(again).toThrow(PassingStartError);
    expect(again).toThrow(`The address 127.0.0.1:${server.address.port} is in use by another process`);
    expect(again).toThrow("--listen HOST:PORT");
  });

  test("for an address that this machine does not have, or not yet", () => {
    const elsewhere = () =>
      startHttpServer(
        { host: "192.0.2.1", port: 0 },
        () => new Response(),
        () => undefined,
      );
    expect(elsewhere).toThrow(PassingStartError);
    expect(elsewhere).toThrow("192.0.2.1:0");
  });
});

describe("stopping the server", () => {
  test("lets requests in flight finish and rejects new ones", async () => {
    const gate = Promise.withResolvers<void>();
    let arrived = 0;
    const { server, url } = start(async () => {
      arrived++;
      await gate.promise;
      return new Response("done");
    });
    const atHand = fetch(url);
    await eventually(() => arrived === 1);
    const stopped = server.stop(5000);
    const late = await fetch(url);
    expect([late.status, late.headers.get("retry-after"), late.headers.get("connection")]).toEqual([503, "1", "close"]);
    expect(await late.json()).toMatchObject({ error: { code: "no_leader", details: { reason: "stopping" } } });
    gate.resolve();
    expect(await (await atHand).text()).toBe("done");
    await stopped;
    await expect(fetch(url)).rejects.toThrow();
    expect(arrived).toBe(1);
  });

  test.each(["before", "after"])("answers a request that waited through a stall %s the stop began", async (when) => {
    const { server, url } = start(() => new Response());
    await fetch(url);
    const reply = Promise.withResolvers<string>();
    const socket = await Bun.connect({
      hostname: "127.0.0.1",
      port: server.address.port,
      socket: { data: (_socket, data) => reply.resolve(data.toString()), close: () => reply.resolve("no reply") },
    });
    const graceMs = 2 * QUIET_MS;
    if (when === "after") void server.stop(graceMs);
    socket.write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    // This blocks the event loop, as a busy machine or a long garbage collection does.
    Bun.sleepSync(2 * graceMs);
    await server.stop(graceMs);
    expect(await reply.promise).toStartWith("HTTP/1.1 503");
  });

  test("does not wait for quiet much longer on a node that stalls in every turn", async () => {
    const { server } = start(() => new Response());
    let nowMs = 0;
    using _clock = spyOn(performance, "now").mockImplementation(() => nowMs);
    using _sleep = spyOn(Bun, "sleep").mockImplementation(async () => void (nowMs += 2 * QUIET_MS));
    await server.stop(500);
    expect(nowMs).toBeWithin(500, 1_001);
  });

  test("closes connections that outlast the grace period", async () => {
    let arrived = false;
    const { server, url } = start(() => {
      arrived = true;
      return new Promise<Response>(() => undefined);
    });
    const hanging = fetch(url).then(
      () => "answered",
      () => "cut",
    );
    await eventually(() => arrived);
    await server.stop(20);
    expect(await hanging).toBe("cut");
    await server.stop(20);
  });
});

test("an idle connection outlives a load balancer's timeout, even after a request with a shorter one", async () => {
  using serve = spyOn(Bun, "serve");
  const { url } = start((request, server) => {
    server.timeout(request, 25);
    server.timeout(request, 250);
    return new Response();
  });
  const server = serve.mock.results[0]?.value as ReturnType<typeof Bun.serve>;
  using timeout = spyOn(server, "timeout");
  await fetch(url);
  expect(serve.mock.calls[0]?.[0]).toMatchObject({ idleTimeout: 240 });
  expect(timeout.mock.calls.map(([, seconds]) => seconds)).toEqual([250]);
});

test("a short idle timeout does not interrupt a running handler", async () => {
  using serve = spyOn(Bun, "serve");
  const handle: Fetch = (request, server) => {
    if (request.url.endsWith("/wait")) server.timeout(request, 35);
    return new Response();
  };
  const { url } = start(handle, undefined, 5);
  const server = serve.mock.results[0]?.value as ReturnType<typeof Bun.serve>;
  using timeout = spyOn(server, "timeout");
  const asked = (): number[] => timeout.mock.calls.map(([, seconds]) => seconds);
  await fetch(url);
  expect(asked()).toEqual([20, 5]);
  await fetch(`${url}/wait`);
  expect(asked()).toEqual([20, 5, 20, 35]);
});

test("a handler's exception is hidden from the client", async () => {
  const seen: unknown[] = [];
  const { url } = start(
    () => {
      throw new Error("secret /etc/path");
    },
    (error) => seen.push(error),
  );
  const response = await fetch(url);
  const text = await response.text();
  expect(response.status).toBe(500);
  expect(JSON.parse(text).error.code).toBe("internal");
  expect(text).not.toContain("secret");
  expect(seen).toHaveLength(1);
});

describe("the application on a real socket", () => {
  function startNode() {
    const group = new LocalControlGroup();
    const { app } = appOver(group);
    return { group, ...start((request, server) => app.fetch(request, server)) };
  }

  test("grants and releases", async () => {
    const { url } = startNode();
    const grant = await fetch(`${url}/lock/a%2Fb?owner=a`, { method: "POST" });
    expect(await grant.json()).toMatchObject({ status: "acquired", lock_name: "a/b", owner: "a" });
    const release = await fetch(`${url}/lock/a%2Fb`, { method: "DELETE", body: JSON.stringify({ owner: "a" }) });
    expect(await release.json()).toMatchObject({ status: "released", lock_name: "a/b" });
  });

  // The node closes with the body unread. Elsewhere the resulting reset can overtake the reply.
  test.if(has("linux"))("refuses a body that is too large with a typed error", async () => {
    const { url } = startNode();
    const body = JSON.stringify({ owner: "x".repeat(2 * limits.maxBodyBytes) });
    const response = await fetch(`${url}/lock/x`, { method: "POST", body });
    expect(response.status).toBe(413);
    expect(((await response.json()) as { error: { code: string } }).error.code).toBe("too_large");
  });

  test.if(has("linux"))("rejects an oversized chunked body", async () => {
    const { url } = startNode();
    const chunk = new Uint8Array(64 * 1024).fill(0x20);
    let left = 32;
    const body = new ReadableStream({
      pull: (controller) => (left-- > 0 ? controller.enqueue(chunk) : controller.close()),
    });
    const response = await fetch(`${url}/lock/x`, { method: "POST", body });
    expect(response.status).toBe(413);
  });

  test("cancels the waiter of a disconnected client (rule L7)", async () => {
    const { group, url } = startNode();
    await fetch(`${url}/lock/x?owner=a`, { method: "POST" });
    const abort = new AbortController();
    const waiting = fetch(`${url}/lock/x?owner=b&timeout=60`, { method: "POST", signal: abort.signal }).catch(
      () => "gone",
    );
    await eventually(() => group.state.locks.view("x").waiters.length === 1);
    abort.abort();
    expect(await waiting).toBe("gone");
    await eventually(() => group.state.locks.view("x").waiters.length === 0);
  });

  test("cancels the multi-lock and semaphore waiters of disconnected clients", async () => {
    const { group, url } = startNode();
    await fetch(`${url}/lock/y?owner=a`, { method: "POST" });
    await fetch(`${url}/semaphore/s?owner=a&limit=1`, { method: "POST" });
    const abort = new AbortController();
    const { signal } = abort;
    const body = JSON.stringify({ locks: [{ name: "x" }, { name: "y" }], owner: "b", timeout: 60 });
    const waiting = [
      fetch(`${url}/locks`, { method: "POST", body, signal }),
      fetch(`${url}/semaphore/s?owner=b&limit=1&timeout=60`, { method: "POST", signal }),
    ].map((request) => request.catch(() => "gone"));
    const places = () => [
      group.state.locks.view("x").waiters.length,
      group.state.locks.view("y").waiters.length,
      group.state.locks.semaphore("s").waiters.length,
    ];
    await eventually(() => Bun.deepEquals(places(), [1, 1, 1]));
    abort.abort();
    expect(await Promise.all(waiting)).toEqual(["gone", "gone"]);
    await eventually(() => Bun.deepEquals(places(), [0, 0, 0]));
  });

  test("frees the slot of a disconnected observer immediately", async () => {
    const { group, url } = startNode();
    const { lastIndex } = group.status();
    const abort = new AbortController();
    const waiting = fetch(`${url}/lock/x?wait=60&after=0`, { signal: abort.signal }).catch(() => "gone");
    await eventually(() => group.observers.count === 1);
    abort.abort();
    expect(await waiting).toBe("gone");
    await eventually(() => group.observers.count === 0);
    expect(group.status().lastIndex).toBe(lastIndex);
  });

  test("answers an observer when the lock is taken", async () => {
    const { group, url } = startNode();
    const waiting = fetch(`${url}/lock/x?wait=60&after=0`);
    await eventually(() => group.observers.count === 1);
    await fetch(`${url}/lock/x?owner=a&value=here`, { method: "POST" });
    expect(await (await waiting).json()).toMatchObject({ status: "held", owners: ["a"], value: "here" });
  });

  test("waits for a lock beyond the usual idle timeout and replies when the wait ends", async () => {
    const { url } = startNode();
    await fetch(`${url}/lock/x?owner=a`, { method: "POST" });
    const response = await fetch(`${url}/lock/x?owner=b&timeout=0.05`, { method: "POST" });
    expect(response.status).toBe(423);
    expect(await response.json()).toMatchObject({ error: { details: { holders: [{ owner: "a" }] } } });
  });

  test("sends the length of a reply to HEAD once, and no body", async () => {
    const { server } = startNode();
    const reply = await exchange(
      server.address.port,
      "HEAD /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
    );
    expect(reply).toEndWith("\r\n\r\n");
    expect(reply.match(/content-length: .*/gi)).toEqual(["content-length: 15"]);
  });

  test("answers an HTTP/1.0 health check without Host", async () => {
    const { server } = startNode();
    for (const path of ["/healthz", "/readyz", "/v1/healthz"]) {
      expect(await exchange(server.address.port, `GET ${path} HTTP/1.0\r\n\r\n`)).toStartWith("HTTP/1.1 200 OK");
    }
    expect(await exchange(server.address.port, "GET /readyz?x=1 HTTP/1.0\r\n\r\n")).toStartWith("HTTP/1.1 400");
    expect(await exchange(server.address.port, "GET /locks HTTP/1.0\r\n\r\n")).toStartWith("HTTP/1.1 403");
  });

  test("handles a request line with bytes that are invalid in a URL", async () => {
    const { server } = startNode();
    const request = "GET /lock/%FF HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    expect(await exchange(server.address.port, request)).toStartWith("HTTP/1.1 400");
  });
});
