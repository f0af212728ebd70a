import { Agent, type ClientRequest, type ClientRequestArgs, type IncomingMessage, request as send } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { callbackify } from "node:util";
import { limits } from "../../../../core/kernel/limits.ts";
import { nodeLimits } from "../../../limits.ts";
import { within } from "../../plumbing/base/promises.ts";
import { type AddressGuard, TargetRefusal } from "./address-guard.ts";
import { hostOf, portOf } from "./allowed-targets.ts";
import type { Dial } from "./dial.ts";
import type { Endpoints, PushReply, PushRequest } from "./endpoints.ts";

/** Shorter than the five seconds after which Node's server closes an idle connection. */
const IDLE_MS = 4_000;
/** The connect timeout for each address of a host except the last, so that a dead address leaves time for the next. */
const NEXT_ADDRESS_MS = 1_500;
/** How long to wait for a reply's body. It is short, because the status and headers already decide the outcome. */
const BODY_MS = 1_000;
/**
 * An extra delay before a request times out. After an event loop stall, timers run before sockets are read, so an
 * answer that has already arrived would otherwise be missed.
 */
const LAST_READ_MS = 20;
/** How long the check of a new target waits for DNS. */
const CHECK_MS = 2_000;

/** An HTTP agent that keeps connections open, and opens new ones only to addresses that the `AddressGuard` allows. */
class GuardedAgent extends Agent {
  constructor(
    private readonly scheme: string,
    private readonly open: (url: URL) => Promise<Socket>,
  ) {
    super({ keepAlive: true, maxFreeSockets: limits.maxPushConcurrency });
  }

  override createConnection(
    { host, port }: ClientRequestArgs,
    done?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    const url = new URL(`${this.scheme}://${host?.includes(":") === true ? `[${host}]` : host}:${port}`);
    callbackify(this.open)(url, (error, socket) => done?.(error, socket));
  }

  /**
   * Overrides the inherited method, which would replace the TCP keep-alive that `dial` has set, and would parse each
   * reply's headers for a timeout.
   */
  override keepSocketAlive(socket: Socket): boolean {
    // The agent destroys a free socket that times out.
    socket.setTimeout(IDLE_MS).unref();
    return true;
  }
}

/**
 * Sends pushes over the network. It uses `node:http`, because `fetch` resolves names itself (bypassing the address
 * guard), follows `HTTP_PROXY`, and does not tell whether a request was sent.
 */
export class NetworkEndpoints implements Endpoints {
  private readonly agents = {
    plain: new GuardedAgent("http", (url) => this.connect(url)),
    secure: new GuardedAgent("https", (url) => this.connect(url)),
  };

  constructor(
    private readonly guard: AddressGuard,
    private readonly dial: Dial,
  ) {}

  /** A name that does not resolve is accepted, because its application may not be deployed yet. */
  async refusalOf(url: URL): Promise<string | undefined> {
    let refusal: string | undefined;
    const checked = this.guard.addressesOf(url).catch((error: unknown) => {
      if (error instanceof TargetRefusal) refusal = error.message;
    });
    await within(CHECK_MS, checked);
    return refusal;
  }

  post({ url, headers, body, startByMs, timeoutMs }: PushRequest): Promise<PushReply> {
    const { promise, resolve } = Promise.withResolvers<PushReply>();
    // Pass the headers as a flat list, which is cheaper: an object would first be copied into the request, header by
    // header.
    const lines = ["host", url.host, "content-length", String(body.length)];
    for (const name in headers) lines.push(name, headers[name] ?? "");
    const request = send({
      agent: url.protocol === "https:" ? this.agents.secure : this.agents.plain,
      method: "POST",
      host: hostOf(url),
      port: portOf(url),
      path: url.pathname + url.search,
      headers: lines,
    });
    let status: "unsent" | "cut" | "answered" = "unsent";
    const fail = (why: string, known?: "late" | "invalid"): void => {
      if (status === "answered") return;
      clearTimeout(timer);
      resolve({ status: known ?? status, why });
      request.destroy();
    };
    const tooLate = (): void => fail(`The endpoint could not be reached within ${limits.maxPushStartMs} ms.`);
    let timer = setTimeout(tooLate, startByMs - performance.now());
    request.on("socket", () => {
      if (request.destroyed || performance.now() >= startByMs) return tooLate();
      status = "cut";
      clearTimeout(timer);
      const giveUp = (): void => fail(`The endpoint did not answer within ${timeoutMs} ms.`, "late");
      timer = setTimeout(() => (timer = setTimeout(giveUp, LAST_READ_MS)), timeoutMs);
      request.end(body);
    });
    request.on("error", (error: NodeJS.ErrnoException) => {
      // Show only the error's code, because its message could quote the request.
      const cause = error.code ?? error.name;
      if (error instanceof TargetRefusal) fail(error.message);
      else if (status === "cut" && /^HPE_(?!INVALID_EOF_STATE)/.test(cause)) {
        // Report this as `invalid`, which counts as a failure. Otherwise the message would be retried, and the handler
        // run, indefinitely.
        fail(`The endpoint's answer is not valid HTTP, or its headers are too large (${cause}).`, "invalid");
      } else fail(`The endpoint ${status === "unsent" ? "cannot be reached" : "broke off"} (${cause}).`);
    });
    request.on("close", () => fail("The endpoint closed the connection without an answer."));
    request.on("response", (response) => {
      status = "answered";
      clearTimeout(timer);
      readReply(request, response, resolve);
    });
    return promise;
  }

  close(): void {
    this.agents.plain.destroy();
    this.agents.secure.destroy();
  }

  private async connect(url: URL): Promise<Socket> {
    const addresses = alternating(await this.guard.addressesOf(url));
    const untilMs = performance.now() + limits.maxPushStartMs;
    for (let at = 0; ; at++) {
      const isLast = at === addresses.length - 1 || performance.now() + NEXT_ADDRESS_MS >= untilMs;
      try {
        return await this.dial(url, addresses[at] ?? "", isLast ? untilMs - performance.now() : NEXT_ADDRESS_MS);
      } catch (error) {
        if (isLast) throw error;
      }
    }
  }
}

/**
 * Interleaves IPv6 and IPv4 addresses, as RFC 8305 does. Otherwise a broken route for one family could use up the
 * connect timeout.
 */
function alternating(addresses: readonly string[]): string[] {
  const [first = [], second = []] = Map.groupBy(addresses, (address) => address.includes(":")).values();
  return [...first.flatMap((address, at) => [address, ...second.slice(at, at + 1)]), ...second.slice(first.length)];
}

/** Reads the start of the reply's body. If the body is too long or too slow, the connection is closed. */
function readReply(request: ClientRequest, response: IncomingMessage, done: (reply: PushReply) => void): void {
  const chunks: Buffer[] = [];
  let size = 0;
  const end = (): void => {
    clearTimeout(timer);
    const header = (name: string): string | undefined => response.headers[name]?.toString();
    done({ status: response.statusCode ?? 0, header, body: size === 0 ? "" : Buffer.concat(chunks).toString() });
  };
  const cut = (): void => {
    end();
    request.destroy();
  };
  const timer = setTimeout(cut, BODY_MS);
  response.on("end", end).on("error", end);
  response.on("data", (chunk: Buffer) => {
    chunks.push(chunk);
    size += chunk.length;
    if (size > nodeLimits.maxPushReplyBytes) cut();
  });
}
