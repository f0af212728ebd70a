/* The frames that a node reads from a client, and the replies that the client reads. No case opens a socket. */
import { ProtocolError, readHello, RequestFrame } from "../../../routes/connection/frames.ts";
import { registry } from "../../../routes/registry.ts";
import { RequestOptions } from "../../../src/api/connection.ts";
import { ApiError } from "../../../src/api/errors.ts";
import { examples } from "../../../src/api/examples.ts";
import { printJsonParts, toJsonText } from "../../../src/api/json-text.ts";
import { systemClock } from "../../../src/library/client/clock.ts";
import { MufakatError } from "../../../src/library/client/errors.ts";
import { httpTransport } from "../../../src/library/client/http-transport.ts";
import { printJson } from "../../../src/library/client/json.ts";
import { type OperationName, routes } from "../../../src/library/client/operations.ts";
import { type Socket, socketTransport } from "../../../src/library/client/socket-transport.ts";
import type { Link } from "../../../src/library/client/transport.ts";
import { crc32c } from "../../../src/core/kernel/crc32c.ts";
import { validated } from "../../../src/node/server/plumbing/dispatch/validate.ts";
import { binaryFrame } from "../../support/http/wire-client.ts";
import { bytesOf, jsonOf, textOf } from "../inputs.ts";
import { assertSame, roundTrip, type Subject, type Target, unlessRefused } from "../target.ts";

const NODE_URL = "http://memory.invalid";
const VIEW = { cluster_id: "c", node_id: "node1", members: [], groups: [{ leader: "node1", term: 1 }] };
const REFUSAL = new ApiError("no_leader").body();
/** The operations that have a recorded request and reply. */
const names = Object.keys(examples).filter((name): name is OperationName => name in routes);

function hellos(): Subject {
  const codec = roundTrip<ReturnType<typeof readHello>>({
    values: [{ version: 1 }, { version: 1, token: "mfk_0123" }],
    encode: jsonOf,
    decode: (input) => readHello(textOf(input)),
    refusals: [ProtocolError],
  });
  return { ...codec, format: "json" };
}

function requests(isBinary: boolean): Subject {
  const offered = new Map(registry.map((route) => [route.operation.name, route]));
  const read = (frame: RequestFrame): boolean =>
    frame.requests.every(([, name, , options], at) => {
      const route = offered.get(name);
      if (route === undefined) return false;
      validated(route.operation.input, frame.input(at, route.operation.payload, route.segments));
      validated(RequestOptions, options ?? {});
      return true;
    });
  const samples = names
    .filter((name) => offered.has(name))
    .map((name, id) => {
      const content = name === "cache.writeContent" && { content: { type: "text/plain", base64: "aGk=" } };
      const input = printJson({ ...examples[name]!.input, ...content }, routes[name].sends);
      return bytesOf(`[[${id},"${name}",${input}${id % 4 === 0 ? ',{"timeoutMs":500,"idempotencyKey":"k"}' : ""}]]`);
    });
  const run = (input: Uint8Array) =>
    unlessRefused([ProtocolError, ApiError], () =>
      read(new RequestFrame(isBinary ? input : textOf(input), offered)),
    ) === true;
  if (!isBinary) return { format: "json", samples, run };
  const commands = [...Buffer.from(String(examples["jobs.execute"]!.input["commands"]), "base64")];
  const attached = binaryFrame(`[[1,"jobs.execute",{"key_prefix":"bull"},null,${commands.length}]]`, commands);
  return { samples: [attached, ...samples.map((json) => binaryFrame(Buffer.from(json)))], run };
}

/** Resolves to whether the client understood the reply. A call may only fail with a `MufakatError`. */
function call(link: Link, name: OperationName): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const failed = (error: unknown) =>
      error instanceof MufakatError ? resolve(error.code !== "bad_reply") : reject(error);
    link.send({
      name,
      route: routes[name],
      input: examples[name]!.input,
      resolve: () => resolve(true),
      reject: failed,
    });
  });
}

/** Replies with user JSON take the longest path through the client. */
const called = names.filter((name) => routes[name].returns !== undefined);
const replies = called.map((name) => examples[name]!.output);

function socketReplies(isBinary: boolean): Subject {
  let deliver = (_event: { data: string | Buffer }): void => {};
  class ScriptedSocket implements Socket {
    static readonly hasBinaryFrames = true;
    send(): void {}
    close(): void {}
    addEventListener(type: string, listener: (event: never) => void): void {
      if (type === "message") deliver = listener as typeof deliver;
    }
  }
  const transport = socketTransport({ clock: { ...systemClock, defer() {} }, WebSocket: ScriptedSocket });
  const welcome = JSON.stringify({ type: "welcome", ...VIEW, abilities: called, binary: true });
  const frames = [
    ...replies.map((reply, i) => [[i + 1, 200, reply]]),
    [
      [1, 102],
      [2, 503, REFUSAL.error],
    ],
    { type: "leaders", ...VIEW },
  ];
  const body = toJsonText("x".repeat(300));
  const binaryFrames = [
    ...called.map((_, i) =>
      printJsonParts([[i + 1, 200, { data: body, messages: [{ data: body }] }]])
        .encode()
        .slice(),
    ),
    binaryFrame("[[1,200,{},2]]", [1, 2]),
  ];
  return {
    ...(isBinary ? { samples: binaryFrames } : { format: "json", samples: frames.map(jsonOf) }),
    async run(input) {
      let isBroken = false;
      const opening = transport(NODE_URL, {
        signal: new AbortController().signal,
        onView() {},
        onBroken: () => (isBroken = true),
      });
      deliver({ data: welcome });
      const link = await opening;
      const ended: string[] = [];
      for (const name of called)
        link.send({
          name,
          route: routes[name],
          input: {},
          resolve: () => ended.push(name),
          reject: () => ended.push(name),
        });
      deliver({ data: isBinary ? Buffer.from(input) : textOf(input) });
      assertSame(new Set(ended).size, ended.length, "a call ended twice");
      return !isBroken;
    },
  };
}

/** The input is the body, which each case delivers as a success of one operation and as a refusal. */
async function httpReplies(): Promise<Subject> {
  let reply = Response.json(VIEW);
  const transport = httpTransport({ clock: { ...systemClock, monotonicMs: () => 0 }, fetch: async () => reply });
  const link = await transport(NODE_URL, { signal: new AbortController().signal, onView() {}, onBroken() {} });
  return {
    format: "json",
    samples: [...replies, REFUSAL].map(jsonOf),
    async run(input) {
      const name = called[crc32c(input) % called.length]!;
      reply = new Response(new Uint8Array(input), { status: 503 });
      await call(link, name);
      reply = new Response(new Uint8Array(input));
      return call(link, name);
    },
  };
}

export const connectionTargets: readonly Target[] = [
  { name: "connection-hellos", weight: 10, open: hellos },
  { name: "connection-requests", weight: 50, open: () => requests(false) },
  { name: "connection-binary-requests", weight: 30, open: () => requests(true) },
  { name: "client-frames", weight: 10, open: () => socketReplies(false) },
  { name: "client-binary-frames", weight: 10, open: () => socketReplies(true) },
  { name: "client-http-replies", weight: 10, open: httpReplies },
];
