import { BinaryFrame, FrameBuilder, isAttachment } from "../../api/binary-frame.ts";
import { type JsonPlaces, JsonSplit } from "../../api/text/json-split.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { limits } from "./api/limits.ts";
import { supportsBinaryFrames } from "./binary-sockets.ts";
import type { Clock } from "./clock.ts";
import { connectionError, type Refusal, refusalError, unsupportedError } from "./errors.ts";
import { tooLarge } from "./http-transport.ts";
import { byteLength, encoder, parseReplyJson, printJson } from "./json.ts";
import { NumberedItems } from "./numbered-items.ts";
import type { Attempt, ClusterView, Link, LinkEvents, Transport } from "./transport.ts";

/** The part of the WebSocket interface that the client uses. The `ws` package fits it too. */
export interface Socket {
  /** Only the sockets of `memoryCluster` set it. */
  readonly isInMemory?: boolean;
  /** Also takes bytes if the socket's class has `hasBinaryFrames`. */
  send(text: string): void;
  close(code?: number): void;
  /** Closes without waiting for the peer. Bun and `ws` have it. */
  terminate?(): void;
  addEventListener(type: "open" | "error", listener: () => void): void;
  addEventListener(type: "message", listener: (event: Message) => void): void;
  addEventListener(type: "close", listener: (event: { code: number; reason: string }) => void): void;
}

export interface SocketClass {
  new (url: string, protocol: string): Socket;
  /** Its sockets copy the bytes that they send, and deliver a binary frame as a `Buffer`. */
  readonly hasBinaryFrames?: boolean;
}

/** `ws` delivers a text frame as a `Buffer` too, and then says which kind it is. */
interface Message {
  readonly data: unknown;
  readonly isBinary?: boolean;
}

interface SocketOptions {
  readonly clock: Clock;
  readonly WebSocket: SocketClass;
  readonly token?: string | undefined;
}

/** The text of a frame, or a `Buffer` with its bytes. */
type FrameData = string | FrameBytes;
type FrameBytes = Uint8Array & { toString(encoding?: "latin1", start?: number, end?: number): string };
type Reply = readonly [id: number, status: number, body: unknown, attachmentBytes?: number];
type Announcement = ClusterView & {
  readonly type: string;
  readonly abilities: readonly string[];
  readonly binary?: boolean;
};
type Stopping = { readonly type: "stopping"; readonly started: readonly number[] };
type Refused = { readonly type: "refused"; readonly status: number; readonly error: Refusal };

/** A frame is sent before it exceeds this many characters, unless it has only one request. */
const FRAME_LENGTH = 256 * 1024;
/**
 * How long to wait for the closing handshake. A paused node never completes it, and the open socket would keep the
 * process alive.
 */
const CLOSE_WAIT_MS = 500;
/** The room reserved in a frame for a request's id, the brackets and the trailer, in bytes. */
const MAX_ID_BYTES = 20;
/**
 * A request with message bodies or cached values goes in a binary frame from this length on. Shorter ones are faster as
 * text.
 */
const MIN_BINARY_LENGTH = 4096;
/** The start of a successful reply, with its id. It may also match inside a body. */
const SUCCESS = /\[(\d+),200,/g;
/** Only this many bytes of a frame are searched at first, which usually saves decoding all of it. */
const HEAD_BYTES = 1024;
const WAITING = 102;
const CLOSE_NORMAL = 1000;
const CLOSE_WILL_RETRY = 4000;

/** Sends attempts over one WebSocket per node. docs/reference/connection.md describes the protocol. */
export function socketTransport({ clock, WebSocket, token }: SocketOptions): Transport {
  return (url, events) =>
    new Promise((resolve, reject) => {
      const socket = new WebSocket(`${url.replace(/^http/, "ws")}/connect`, "mufakat.v1");
      let link: SocketLink | undefined;
      const fail = (why: string): void => {
        if (link !== undefined) return events.onBroken(why);
        reject(connectionError(url, why, "definite"));
      };
      events.signal.addEventListener("abort", () => {
        fail("the connection was abandoned");
        abandon(socket);
      });
      socket.addEventListener("open", () => socket.send(JSON.stringify({ version: 1, token })));
      socket.addEventListener("error", () => fail("the WebSocket failed"));
      socket.addEventListener("close", ({ code, reason }) =>
        fail(`the connection closed (${`${code} ${reason}`.trim()})`),
      );
      socket.addEventListener("message", ({ data, isBinary = typeof data !== "string" }) => {
        try {
          if (link !== undefined) return link.receive(data as FrameData, isBinary);
          const first = JSON.parse((data as FrameData).toString()) as Announcement | Refused;
          if ("error" in first) return reject(refusalError(url, first.status, first.error));
          link = new SocketLink(url, socket, first, clock, events);
          if (first.binary === true && supportsBinaryFrames(WebSocket)) link.startBinary();
          resolve(link);
        } catch (error) {
          fail(`it sent a malformed frame (${messageOf(error)})`);
          abandon(socket);
        }
      });
    });
}

/** Drops the socket, if possible without the closing handshake, which an unresponsive node would never complete. */
function abandon(socket: Socket): void {
  if (socket.terminate === undefined) socket.close(CLOSE_WILL_RETRY);
  else socket.terminate();
}

class SocketLink implements Link {
  /** The unanswered requests by id. A withdrawn request keeps its id, as null, until its final reply has come. */
  private attempts = new NumberedItems<Attempt | null>();
  private readonly offered: ReadonlySet<string>;
  /** The frame being built from the requests of this event loop turn, without the closing bracket. */
  private unsent: FrameBuilder | undefined;
  private isUnsentBinary = false;
  private usesBinaryFrames = false;

  constructor(
    private readonly url: string,
    private readonly socket: Socket,
    readonly view: Announcement,
    private readonly clock: Clock,
    private readonly events: LinkEvents,
  ) {
    if (view.type !== "welcome") throw new Error("the first frame is not a welcome");
    this.offered = new Set(view.abilities);
  }

  get isInMemory(): boolean | undefined {
    return this.socket.isInMemory;
  }

  /** Sends an empty binary frame, which tells the node that this client accepts binary frames. */
  startBinary(): void {
    this.usesBinaryFrames = true;
    this.write("", true);
    this.flush();
  }

  send(attempt: Attempt): () => void {
    const { name, route, input, idempotencyKey, traceparent } = attempt;
    const { url } = this;
    if (!this.offered.has(name)) throw unsupportedError(url, name);
    const tracestate = attempt.tracestate || undefined;
    const options =
      (idempotencyKey ?? traceparent) === undefined
        ? ""
        : `,${JSON.stringify({ idempotencyKey, traceparent, tracestate })}`;
    const isShort = route.short && !options && this.offered.has(route.short);
    const fullName = route.isMinimal && this.offered.has(`${name}.minimal`) ? `${name}.minimal` : name;
    const attached = this.usesBinaryFrames && route.attaches ? input[route.attaches[0]] : undefined;
    const attachment = isAttachment(attached) ? attached.bytes : undefined;
    const fields = attachment && route.attaches ? { ...input, [route.attaches[0]]: undefined } : input;
    const rest = attachment ? `${options || ",null"},${attachment.length}` : options;
    const request = `,"${isShort ? route.short : fullName}",${printJson(isShort ? input["key"] : fields, route.sends)}${rest}]`;
    // An oversized frame would close the connection under all other requests.
    const maxBytes = limits.maxRequestFrameBytes - MAX_ID_BYTES - (attachment?.length ?? 0);
    if (3 * request.length > maxBytes && byteLength(request) > maxBytes) throw tooLarge();
    const id = this.attempts.add(attempt);
    const hasLargeBodies = this.usesBinaryFrames && route.sends !== undefined && request.length >= MIN_BINARY_LENGTH;
    this.write(`[${id}${request}`, hasLargeBodies || attachment !== undefined, attachment);
    return () => {
      const { items } = this.attempts;
      if (items[id] !== attempt) return;
      items[id] = null;
      this.write(`[${id},"cancel"]`);
    };
  }

  close(willRetry: boolean): void {
    this.attempts = new NumberedItems();
    this.unsent = undefined;
    const { socket } = this;
    if (willRetry) return abandon(socket);
    if (socket.terminate !== undefined) {
      const stopTimer = this.clock.after(CLOSE_WAIT_MS, () => abandon(socket));
      socket.addEventListener("close", stopTimer);
    }
    socket.close(CLOSE_NORMAL);
  }

  receive(data: FrameData, isBinary: boolean): void {
    const binary = isBinary && this.usesBinaryFrames ? new BinaryFrame(data as FrameBytes) : undefined;
    const frame = this.parse(binary?.json ?? data, binary?.bodies) as Reply[] | Announcement | Stopping;
    if (!Array.isArray(frame)) {
      if (frame.type === "leaders") this.events.onView(frame);
      else if (frame.type === "stopping" && "started" in frame) this.stopping(new Set(frame.started));
      return;
    }
    frame.forEach(([id, status, body, attachmentBytes]) => {
      const attachment = attachmentBytes === undefined ? undefined : binary?.takeAttachment(attachmentBytes);
      const attempt = this.attempts.items[id];
      if (attempt === undefined) return;
      if (status === WAITING) return attempt?.onWaiting?.();
      this.attempts.delete(id, attempt);
      if (attempt === null) return;
      if (status !== 200) return attempt.reject(refusalError(this.url, status, body as Refusal));
      const { attaches } = attempt.route;
      attempt.resolve(attachment && attaches ? { ...(body as object), [attaches[1]]: attachment } : body);
    });
  }

  /**
   * Parses a frame, and keeps message bodies and cached values as `RawJson`. Plain `JSON.parse` is faster if there are
   * none, so the frame is first searched for a reply that carries such values.
   */
  private parse(data: FrameData, bodies: readonly number[] | undefined): unknown {
    const { placesOf } = this;
    const isFound =
      typeof data !== "string" && data.length > HEAD_BYTES && this.findsBodies(data.toString("latin1", 0, HEAD_BYTES));
    const text = isFound ? undefined : data.toString();
    if (text !== undefined && !this.findsBodies(text)) {
      const frame: unknown = JSON.parse(text);
      // The search misses a reply that is written with whitespace.
      if (!Array.isArray(frame) || !frame.some((reply: Reply) => placesOf(reply[0], reply[1]))) return frame;
    }
    return parseReplyJson(JsonSplit.frame(typeof data === "string" ? encoder.encode(data) : data, placesOf, bodies));
  }

  private findsBodies(text: string): boolean {
    SUCCESS.lastIndex = 0;
    let found = SUCCESS.exec(text);
    while (found !== null && this.placesOf(Number(found[1]), 200) === undefined) found = SUCCESS.exec(text);
    return found !== null;
  }

  private readonly placesOf = (id: unknown, status: unknown): JsonPlaces | undefined =>
    status === 200 ? this.attempts.items[id as number]?.route.returns : undefined;

  /**
   * The node is stopping, and will never run the requests that are not in `started`. They fail with a definite outcome,
   * so even a write that is unsafe to repeat can go to another node.
   */
  private stopping(started: ReadonlySet<number>): void {
    const why = "the node is stopping";
    const unstarted = this.attempts.items.filter((_attempt, id) => !started.has(id));
    for (const attempt of unstarted) attempt?.reject(connectionError(this.url, why, "definite"));
    this.events.onBroken(why);
  }

  private write(request: string, isBinary = false, attachment?: Uint8Array): void {
    if ((this.unsent?.length ?? 0) + request.length + (attachment?.length ?? 0) > FRAME_LENGTH) this.flush();
    if (this.unsent === undefined) {
      this.clock.defer(this.flushSoon);
      this.unsent = new FrameBuilder();
      this.isUnsentBinary = false;
    }
    this.unsent.text += this.unsent.text === "" ? `[${request}` : `,${request}`;
    if (attachment !== undefined) this.unsent.attach(attachment);
    this.isUnsentBinary ||= isBinary;
  }

  /** Flushes one event loop turn later, so that calls prompted by other nodes' replies can still join this frame. */
  private readonly flushSoon = (): void => this.clock.defer(this.flush);

  readonly flush = (): void => {
    const { unsent } = this;
    if (unsent === undefined) return;
    this.unsent = undefined;
    unsent.text += "]";
    try {
      this.socket.send(this.isUnsentBinary ? (unsent.encode() as never) : unsent.text);
    } catch (error) {
      // workerd throws once the socket has closed. Report that in a microtask, because a full frame is flushed from
      // within `send`, which must not reject attempts synchronously.
      queueMicrotask(() => this.events.onBroken(messageOf(error)));
    }
  };
}
