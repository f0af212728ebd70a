import { describe, expect, test } from "bun:test";
import { utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync, deflateRawSync, deflateSync, gzipSync, zstdCompressSync } from "node:zlib";
import { CacheError } from "../../../../src/node/engine/cache/cache-backend.ts";
import { type CacheStore, RefusedError, type StoredValue } from "../../../../src/node/engine/cache/cache-store.ts";
import { FileOrigin } from "../../../../src/node/io/origins/file-origin.ts";
import { UrlOrigin } from "../../../../src/node/io/origins/url-origin.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

function valueOf(found: Awaited<ReturnType<CacheStore["load"]>>): StoredValue | undefined {
  if (found !== undefined && "absentMs" in found) throw new Error("there should be a value");
  return found;
}

const textOf = (found: Awaited<ReturnType<CacheStore["load"]>>) => {
  const value = valueOf(found)?.value;
  // The default decoder would hide a byte order mark.
  return value && new TextDecoder("utf-8", { ignoreBOM: true }).decode(value.body);
};

async function sentenceOf(asked: Promise<unknown>): Promise<string> {
  const error = await asked.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (!(error instanceof CacheError)) throw new Error("expected a CacheError", { cause: error });
  expect(error.code).toBe("store_unavailable");
  return error.message;
}

/** A busy machine can stall a request that must succeed. */
const PATIENT_MS = 60_000;

describe("an origin at a URL", () => {
  async function at(
    answer: (request: Request) => Response | Promise<Response>,
    use: (origin: UrlOrigin, base: string) => Promise<void>,
    path = "/items/",
    timeoutMs = PATIENT_MS,
  ): Promise<void> {
    const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: answer });
    const origin = new UrlOrigin({ url: `http://127.0.0.1:${server.port}${path}`, timeoutMs });
    try {
      await use(origin, `http://127.0.0.1:${server.port}`);
    } finally {
      origin.close();
      await server.stop(true);
    }
  }

  test("gets the key appended to its path or substituted for {key}", async () => {
    const asked: string[] = [];
    const answer = ({ url }: Request) => {
      asked.push(url.replace(/^http:..[^/]+/, ""));
      return Response.json({ a: 1 });
    };
    await at(answer, async (origin) => {
      const found = await origin.load("item:1/ä $&");
      expect(textOf(found)).toBe('{"a":1}');
      expect(valueOf(found)?.value.contentType).toStartWith("application/json");
    });
    await at(answer, async (origin) => void (await origin.load("$&")), "/find?id={key}&x=1");
    expect(asked).toEqual(["/items/item%3A1%2F%C3%A4%20%24%26", "/find?id=%24%26&x=1"]);
  });

  test("has no value for a 404, a 410 or a key that escapes its path", async () => {
    for (const status of [404, 410]) {
      await at(
        () => new Response("", { status }),
        async (origin) => expect(await origin.load("x")).toBeUndefined(),
      );
    }
    await at(
      () => new Response("secret"),
      async (origin) => {
        for (const key of [".", ".."]) expect(await origin.load(key)).toBeUndefined();
      },
    );
  });

  test("is retried on a new connection if it closes a reused one", async () => {
    let connections = 0;
    const reply = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
    const server = Bun.listen<{ requests: number; isFirst: boolean }>({
      hostname: "127.0.0.1",
      port: 0,
      socket: {
        open: (socket) => void (socket.data = { requests: 0, isFirst: ++connections <= 2 }),
        data(socket) {
          const { requests, isFirst } = socket.data;
          socket.data.requests++;
          if (requests > 0 && isFirst) socket.end();
          else socket.write(reply);
        },
      },
    });
    const origin = new UrlOrigin({ url: `http://127.0.0.1:${server.port}/`, timeoutMs: PATIENT_MS });
    try {
      await Promise.all([origin.load("a"), origin.load("b")]);
      expect(textOf(await origin.load("c"))).toBe("ok");
      expect(connections).toBe(3);
    } finally {
      origin.close();
      server.stop(true);
    }
  });

  test("is tried at most twice if it closes every connection", async () => {
    let requests = 0;
    const server = Bun.listen({
      hostname: "127.0.0.1",
      port: 0,
      socket: {
        data(socket) {
          if (++requests === 1) socket.write("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
          else socket.end();
        },
      },
    });
    const origin = new UrlOrigin({ url: `http://127.0.0.1:${server.port}/`, timeoutMs: PATIENT_MS });
    await origin.load("a");
    expect(await sentenceOf(origin.load("a"))).toContain("does not answer");
    expect(requests).toBe(3);
    origin.close();
    server.stop(true);
  });

  test.each(["Content-Length: 10\r\n\r\nabc", "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n"])(
    "fails on a truncated reply: %p",
    async (rest) => {
      const socket = { data: (each: Bun.Socket) => void each.end(`HTTP/1.1 200 OK\r\n${rest}`) };
      const server = Bun.listen({ hostname: "127.0.0.1", port: 0, socket });
      const origin = new UrlOrigin({ url: `http://127.0.0.1:${server.port}/`, timeoutMs: PATIENT_MS });
      expect(await sentenceOf(origin.load("a"))).toContain("closed the connection mid-reply");
      origin.close();
      server.stop(true);
    },
  );

  test.each(["https", "HTTPS"])("is asked over TLS at %s://", async (scheme) => {
    const { promise, resolve } = Promise.withResolvers<number | undefined>();
    const data = (socket: Bun.Socket, bytes: Uint8Array): void => {
      resolve(bytes[0]);
      socket.end();
    };
    const server = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data } });
    const origin = new UrlOrigin({ url: `${scheme}://127.0.0.1:${server.port}/`, timeoutMs: PATIENT_MS });
    expect(await sentenceOf(origin.load("a"))).toContain("does not answer");
    // A TLS record that holds a handshake.
    expect(await promise).toBe(22);
    origin.close();
    server.stop(true);
  });

  const text = "hällo ".repeat(1_000);
  test.each<[string, Uint8Array]>([
    ["gzip", gzipSync(text)],
    ["X-GZIP", gzipSync(text)],
    ["deflate", deflateSync(text)],
    ["deflate", deflateRawSync(text)],
    ["br", brotliCompressSync(text)],
    ["zstd", zstdCompressSync(text)],
    ["identity, gzip, br", brotliCompressSync(gzipSync(text))],
  ])("may use the coding %s although identity was requested", async (encoding, body) => {
    const asked: (string | null)[] = [];
    const answer = ({ headers }: Request) => {
      asked.push(headers.get("accept-encoding"));
      return new Response(new Uint8Array(body), {
        headers: { "Content-Encoding": encoding, "Content-Type": "text/plain" },
      });
    };
    await at(answer, async (origin) => expect(textOf(await origin.load("x"))).toBe(text));
    expect(asked).toEqual(["identity"]);
  });

  test.each<[string, Uint8Array, RegExp]>([
    ["compress", new Uint8Array(9), /unsupported content coding compress/],
    ["toString", new Uint8Array(9), /unsupported content coding toString/],
    ["gzip", new TextEncoder().encode("not compressed"), /invalid gzip data/],
    ["gzip", gzipSync(text).subarray(0, 20), /invalid gzip data/],
    ["zstd", zstdCompressSync(text).subarray(0, 20), /invalid zstd data/],
    ["br", brotliCompressSync(new Uint8Array(2 ** 20 + 1)), /more than 1048576 bytes/],
  ])("fails on a body that cannot be decoded as %s", async (encoding, body, reason) => {
    await at(
      () => new Response(new Uint8Array(body), { headers: { "Content-Encoding": encoding } }),
      async (origin) => expect(await sentenceOf(origin.load("x"))).toMatch(reason),
    );
  });

  test.each<[string, string, string | RegExp]>([
    ["application/json", '\ufeff{"id":12345678901234567890}', '{"id":12345678901234567890}'],
    ["application/problem+json; charset=utf-8", "\ufeff[]", "[]"],
    ["application/json", "", /a body that is not JSON: it is empty/],
    ["Application/JSON;charset=utf-8", "{oops", /a body that is not JSON: line 1, column 2/],
    ["text/json", "<html>", /a body that is not JSON/],
    // Content that is not declared as JSON is kept byte for byte.
    ["text/plain", "\ufeff{oops", "\ufeff{oops"],
    ["application/x-ndjson", "{}\n{}", "{}\n{}"],
    ["text/plain", "", ""],
  ])("that answers %s with %p", async (type, body, expected) => {
    await at(
      () => new Response(new TextEncoder().encode(body), { headers: { "Content-Type": type } }),
      async (origin) => {
        if (typeof expected === "string") expect(textOf(await origin.load("x"))).toBe(expected);
        else expect(await sentenceOf(origin.load("x"))).toMatch(expected);
      },
    );
  });

  test("distinguishes failures from refusals by status", async () => {
    for (const [status, isRefusal] of [
      ...[301, 400, 401, 403, 451].map((refusal) => [refusal, true] as const),
      ...[408, 429, 500, 502, 503, 504].map((failure) => [failure, false] as const),
    ]) {
      await at(
        () => new Response("", { status }),
        async (origin) => {
          const error: unknown = await origin.load("x").then(undefined, (thrown: unknown) => thrown);
          expect([status, error instanceof RefusedError, String(error)]).toEqual([
            status,
            isRefusal,
            `CacheError: The cache origin answered ${status}.`,
          ]);
        },
      );
    }
  });

  test("sets a value's TTL and stale-if-error period", async () => {
    const headers = { "Cache-Control": "max-age=60, stale-if-error=600", Age: "50" };
    await at(
      () => new Response("x", { headers }),
      async (origin) => expect(await origin.load("x")).toMatchObject({ expiresInMs: 10_000, staleMs: 600_000 }),
    );
    await at(
      () => new Response("x"),
      async (origin) => expect(valueOf(await origin.load("x"))?.expiresInMs).toBeWithin(1, nodeLimits.originTtlMs + 1),
    );
    await at(
      () => new Response("", { status: 404, headers: { "Cache-Control": "max-age=3600" } }),
      async (origin) => expect(await origin.load("x")).toEqual({ absentMs: nodeLimits.maxAbsentTtlMs }),
    );
  });

  test("falls back to the configured defaults", async () => {
    const lives: [status: number, control: string, expected: object | undefined][] = [
      [200, "max-age=60", { staleMs: 5_000 }],
      [200, "max-age=60, stale-if-error=1", { staleMs: 1_000 }],
      [200, "max-age=60, must-revalidate", { staleMs: 0 }],
      [404, "public", { absentMs: 2_000 }],
      [404, "max-age=1", { absentMs: 1_000 }],
      [404, "no-store", undefined],
    ];
    let reply = new Response();
    const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => reply });
    const url = `http://127.0.0.1:${server.port}/`;
    const origin = new UrlOrigin({ url, timeoutMs: PATIENT_MS, staleMs: 5_000, absentMs: 2_000 });
    for (const [status, control, expected] of lives) {
      reply = new Response("", { status, headers: { "Cache-Control": control } });
      const found = await origin.load("x");
      if (expected === undefined) expect(found).toBeUndefined();
      else expect([control, found]).toEqual([control, expect.objectContaining(expected)]);
    }
    origin.close();
    await server.stop(true);
  });

  test("reports errors, redirects, timeouts and oversized replies without revealing its address", async () => {
    const answers: [() => Response | Promise<Response>, RegExp, number?][] = [
      [() => new Response("", { status: 500 }), /answered 500/],
      [() => new Response("", { status: 302, headers: { location: "/elsewhere" } }), /answered 302/],
      [() => Bun.sleep(5_000).then(() => new Response("late")), /within 300 ms/, 300],
      [() => new Response(new Uint8Array(1024 * 1024 + 1)), /more than 1048576 bytes/],
    ];
    for (const [answer, reason, timeoutMs] of answers) {
      const check = async (origin: UrlOrigin, base: string) => {
        const sentence = await sentenceOf(origin.load("x"));
        expect(sentence).toMatch(reason);
        expect(sentence).not.toContain(base);
      };
      await at(answer, check, "/items/", timeoutMs);
    }
    const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response() });
    const stopped = new UrlOrigin({ url: server.url.href, timeoutMs: PATIENT_MS });
    await server.stop(true);
    expect(await sentenceOf(stopped.load("x"))).toMatch(/does not answer/);
  });
});

describe("an origin in a file", () => {
  test("serves the members of a JSON object verbatim", async () => {
    using directory = temporaryDirectory();
    const path = join(directory.path, "origin.json");
    writeFileSync(path, '\ufeff{"a": {"n": 12345678901234567890}, "\\u00fc": [1.0], "ü b": null}');
    const origin = new FileOrigin(path);
    expect(textOf(await origin.load("a"))).toBe('{"n": 12345678901234567890}');
    expect(textOf(await origin.load("ü"))).toBe("[1.0]");
    expect(textOf(await origin.load("ü b"))).toBe("null");
    expect(await origin.load("toString")).toBeUndefined();
  });

  test("is reloaded on change, and unavailable while it is invalid JSON", async () => {
    using directory = temporaryDirectory();
    const path = join(directory.path, "origin.json");
    const write = (content: string, second: number): void => {
      writeFileSync(path, content);
      utimesSync(path, second, second);
    };
    write('{"a": 1}', 1);
    const origin = new FileOrigin(path);
    write('{"a": 2}', 2);
    expect(textOf(await origin.load("a"))).toBe("2");
    write('{"a": ', 3);
    expect(await sentenceOf(origin.load("a"))).toContain("is not JSON: line 1, column 7");
    write('{"a": 3}', 4);
    expect(textOf(await origin.load("a"))).toBe("3");
  });

  test.each([
    ["nothing.json", undefined, "it cannot be read: there is no such file."],
    ["list.json", "[1]", "it is JSON, but not an object with a value for each key."],
    ["text.json", "a: 1", "it is not JSON: line 1, column 1: "],
    ["utf16.json", Buffer.from("{}", "utf16le"), "it is not UTF-8 text: "],
    ["large.json", JSON.stringify({ a: "x".repeat(2 ** 20) }), 'it has "a" with more than 1048576 bytes.'],
  ])("that is %s is refused at the start", (name, content, reason) => {
    using directory = temporaryDirectory();
    const path = join(directory.path, name);
    if (content !== undefined) writeFileSync(path, content);
    expect(() => new FileOrigin(path)).toThrow(`${path} cannot be the origin of the cache: ${reason}`);
  });
});
