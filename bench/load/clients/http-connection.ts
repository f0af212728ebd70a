import type { Socket } from "bun";

export interface HttpReply {
  readonly status: number;
  readonly body: string;
}

interface Waiting {
  readonly done: (reply: HttpReply) => void;
  readonly failed: (error: Error) => void;
}

/** A part of `lateError`'s message. SQS's replies have no other sign of it. */
const LATE = "was paused or cut off";

/**
 * A keep-alive HTTP connection with one request in flight. It uses raw TCP and costs a few µs per request, because a
 * heavier client would dominate the measurement on two shared cores. Bodies must be ASCII, and replies need a
 * `Content-Length`.
 */
export class HttpConnection {
  private socket: Socket | undefined;
  private received = "";
  /** The reply's length within {@link received}; undefined until its headers have arrived. */
  private expected: number | undefined;
  private bodyStart = 0;
  /** The rest of a partial write. Bun's sockets do not buffer. */
  private unsent = "";
  private waiting: Waiting | undefined;
  private closed = false;

  private constructor(private readonly headers: string) {}

  static async open(hostname: string, port: number): Promise<HttpConnection> {
    const connection = new HttpConnection(`Host: ${hostname}:${port}\r\n`);
    connection.socket = await Bun.connect({
      hostname,
      port,
      socket: {
        data: (_socket, bytes) => connection.onData(bytes),
        drain: () => connection.flush(),
        close: () => connection.onClose(),
        error: () => connection.onClose(),
      },
    });
    connection.socket.setNoDelay(true);
    return connection;
  }

  request(method: string, path: string, body = ""): Promise<HttpReply> {
    return new Promise((resolve, reject) => this.send(method, path, body, resolve, reject));
  }

  /** Resolves with the reply's body. It repeats a write that a stalled node refused as late. @throws unless the status is 200 */
  call(method: string, path: string, body = "", headers = ""): Promise<string> {
    return new Promise((resolve, reject) => {
      const check = (reply: HttpReply): void => {
        if (reply.status === 200) resolve(reply.body);
        else if (reply.status === 503 && reply.body.includes(LATE)) {
          console.log(`REFUSED AND RETRIED: ${method} ${path} was late`);
          this.send(method, path, body, check, reject, headers);
        } else reject(new Error(`${method} ${path}: ${reply.status} ${reply.body.slice(0, 300)}`));
      };
      this.send(method, path, body, check, reject, headers);
    });
  }

  private send(
    method: string,
    path: string,
    body: string,
    done: Waiting["done"],
    failed: Waiting["failed"],
    headers = "",
  ): void {
    if (this.closed) {
      failed(new Error("connection closed"));
      return;
    }
    this.waiting = { done, failed };
    const length = method === "GET" ? "" : `Content-Length: ${body.length}\r\n`;
    this.unsent = `${method} ${path} HTTP/1.1\r\n${this.headers}${headers}${length}\r\n${body}`;
    this.flush();
  }

  /** Closes immediately, even if the server is paused. A request in flight fails. */
  close(): void {
    this.onClose();
    this.socket?.terminate();
  }

  private flush(): void {
    if (this.unsent === "") return;
    const sent = this.socket?.write(this.unsent) ?? 0;
    this.unsent = this.unsent.slice(Math.max(sent, 0));
  }

  private onData(bytes: Buffer): void {
    const text = bytes.toString("latin1");
    this.received = this.received === "" ? text : this.received + text;
    if (this.expected === undefined) this.readHead();
    const { expected, received, waiting, bodyStart } = this;
    if (expected === undefined || received.length < expected) return;
    const reply = { status: Number(received.slice(9, 12)), body: received.slice(bodyStart, expected) };
    this.received = received.slice(expected);
    this.expected = undefined;
    this.waiting = undefined;
    waiting?.done(reply);
  }

  private readHead(): void {
    const { received } = this;
    const end = received.indexOf("\r\n\r\n");
    if (end < 0) return;
    this.bodyStart = end + 4;
    const length = lengthIn(received, end);
    this.expected = this.bodyStart + (length ?? 0);
    if (length !== undefined) return;
    this.waiting?.failed(new Error("the reply has no Content-Length"));
    this.waiting = undefined;
  }

  private onClose(): void {
    this.closed = true;
    this.waiting?.failed(new Error("connection closed"));
    this.waiting = undefined;
  }
}

const LENGTH = "Content-Length: ";

/** Reads `Content-Length`, with a fast path for the usual spelling. */
function lengthIn(reply: string, headEnd: number): number | undefined {
  const at = reply.indexOf(LENGTH);
  if (at > 0 && at < headEnd) return parseInt(reply.slice(at + LENGTH.length, at + LENGTH.length + 10), 10);
  const found = /content-length: *(\d+)/i.exec(reply.slice(0, headEnd))?.[1];
  return found === undefined ? undefined : Number(found);
}
