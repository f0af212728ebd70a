import { describe, expect, test } from "bun:test";
import { fetchFailure, openingFailure } from "../../../../src/library/client/fetch-once.ts";
import { connect } from "../../../../src/library/client/index.ts";
import { eventually } from "../../../support/eventually.ts";

const URL = "https://node:1";
const failing = (facts: object, message = "failed"): Error =>
  new TypeError("fetch failed", { cause: Object.assign(new Error(message), facts) });

describe("a failure of fetch", () => {
  test.each([
    { code: "ECONNREFUSED" },
    { code: "ENOTFOUND", syscall: "getaddrinfo" },
    { code: "EAI_AGAIN", syscall: "getaddrinfo" },
    { code: "EHOSTUNREACH", syscall: "connect" },
    { code: "UND_ERR_CONNECT_TIMEOUT" },
    { code: "CERT_HAS_EXPIRED" },
  ])("is definite with %j", (facts) => {
    expect(fetchFailure(URL, failing(facts)).outcome).toBe("definite");
  });

  test.each([{ code: "ECONNRESET" }, { code: "ECONNREFUSED", syscall: "read" }, { code: "EPROTO" }, { code: 23 }])(
    "is unknown with %j",
    (facts) => expect(fetchFailure(URL, failing(facts)).outcome).toBe("unknown"),
  );

  test.each([
    ["Connection refused (os error 111)", "connection refused"],
    ["invalid peer certificate: UnknownIssuer", "not trusted"],
  ])("is only explained by the words %j", (words, explanation) => {
    const facts = { retryable: true, message: expect.stringContaining(explanation) };
    expect(fetchFailure(URL, failing({}, words))).toMatchObject({ ...facts, outcome: "unknown" });
    expect(openingFailure(URL, failing({}, words))).toMatchObject(facts);
  });
});

/** A socket whose node welcomes the client, and then is silent. */
class SilentSocket extends EventTarget {
  static last: SilentSocket;
  static abilities = ["cache.read", "cache.write"];
  readonly ends: string[] = [];
  readonly requests: unknown[] = [];
  isBroken = false;

  constructor() {
    super();
    SilentSocket.last = this;
    const welcome = {
      type: "welcome",
      cluster_id: "c",
      node_id: "n",
      members: [],
      groups: [],
      abilities: SilentSocket.abilities,
    };
    queueMicrotask(() => this.deliver(welcome));
  }

  deliver(frame: unknown): void {
    this.dispatchEvent(new MessageEvent("message", { data: JSON.stringify(frame) }));
  }

  send(frame: string): void {
    if (this.isBroken) throw new TypeError("The socket is closed.");
    this.requests.push(...(JSON.parse(frame) as unknown[]));
  }

  close(code?: number): void {
    this.ends.push(`close ${code}`);
  }

  terminate(): void {
    this.ends.push("terminate");
  }
}

describe("the connection", () => {
  const options = { transport: "connection", WebSocket: SilentSocket as never } as const;

  test("fails its calls if the socket throws", async () => {
    await using cluster = connect("http://node:1", options);
    const write = cluster.call(
      "cache.write",
      { key: "a", data: 1 },
      { onSend: () => (SilentSocket.last.isBroken = true) },
    );
    await expect(write).rejects.toThrow("The socket is closed.");
  });

  test.each([
    ["cache.write.minimal", {}],
    ["cache.write", { new_data: 1 }],
  ])("sets a value with %s if that is the shortest form that the node offers", async (name, echo) => {
    const { abilities } = SilentSocket;
    using restore = new DisposableStack();
    restore.defer(() => void (SilentSocket.abilities = abilities));
    SilentSocket.abilities = [...abilities, name];
    await using cluster = connect("http://node:1", options);
    const written = cluster.cache("a").set(1);
    await eventually(() => SilentSocket.last.requests.length === 1, { what: "a frame" });
    SilentSocket.last.deliver([[1, 200, { version: "v", ...echo }]]);
    expect(SilentSocket.last.requests).toEqual([[1, name, { key: "a", data: 1 }]]);
    expect(await written).toEqual({ version: "v" });
  });

  test("reuses an id only after its final reply, and sends no short form that the node does not offer", async () => {
    await using cluster = connect("http://node:1", options);
    const sent = (count: number) => eventually(() => SilentSocket.last.requests.length === count, { what: "a frame" });
    const withdrawal = new AbortController();
    const withdrawn = cluster
      .cache("a")
      .get({ signal: withdrawal.signal })
      .catch((error: unknown) => error);
    await sent(1);
    withdrawal.abort();
    const second = cluster.cache("b").get();
    await sent(3);
    SilentSocket.last.deliver([[1, 200, { data: "a" }]]);
    const third = cluster.cache("c").get();
    await sent(4);
    SilentSocket.last.deliver([
      [1, 200, { data: "c" }],
      [2, 404, { code: "absent", message: "" }],
    ]);
    expect([await withdrawn, await second, await third]).toMatchObject([{ code: "aborted" }, undefined, "c"]);
    const read = (id: number, key: string) => [id, "cache.read", { key }];
    expect(SilentSocket.last.requests).toEqual([read(1, "a"), [1, "cancel"], read(2, "b"), read(1, "c")]);
  });

  test("is destroyed if the node does not complete the closing handshake", async () => {
    const cluster = connect("http://node:1", options);
    await expect(cluster.status({ timeoutMs: 50 })).rejects.toThrow();
    await cluster.close();
    const { ends } = SilentSocket.last;
    await eventually(() => ends.length === 2, { what: "the socket's end" });
    expect(ends).toEqual(["close 1000", "terminate"]);
  });
});

test("HTTP declines the echo of a cache write, unless the caller gets the whole reply", async () => {
  const preferences: (string | null)[] = [];
  const fetch = async (url: unknown, init?: RequestInit): Promise<Response> => {
    if (!String(url).includes("/cache/"))
      return Response.json({ cluster_id: "c", node_id: "n", members: [], groups: [] });
    preferences.push(new Headers(init?.headers).get("prefer"));
    return Response.json({ version: "v" });
  };
  await using cluster = connect("http://node:1", { transport: "http", fetch });
  await cluster.cache("a").set(1);
  await cluster.call("cache.write", { key: "a", data: 1 });
  expect(preferences).toEqual(["return=minimal", null]);
});
