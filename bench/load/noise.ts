/**
 * The background load of security.ts, as a process of its own: idle connections and malformed requests to one node on
 * loopback. It reads {@link NoiseOptions} from its first line of input. It answers the line `start` once the load has
 * begun, and the line `pause` with a {@link NoiseReport}.
 */
import { SUBPROTOCOL } from "../../src/api/connection.ts";
import { generateToken } from "../../src/server/access/secret.ts";
import { HttpConnection } from "./http-connection.ts";

export interface NoiseOptions {
  readonly port: number;
  readonly ca: string | undefined;
  /** A writer's token. A node does not keep this many connections without one. */
  readonly token: string;
  readonly connections: number;
  readonly perSecond: number;
}

export interface NoiseReport {
  readonly connections: number;
  readonly perSecond: number;
}

const HOST = "127.0.0.1";
const OPENING_AT_ONCE = 50;
/** Each sender has one request in flight, so a busy node needs several to sustain the rate. */
const SENDERS_PER_KIND = 8;
/** The part of the requests that is not HTTP. Each one ends its socket, and so costs a TLS handshake. */
const NOT_HTTP = 0.01;

const input = console[Symbol.asyncIterator]();
const { port, ca, token, connections, perSecond } = JSON.parse(String((await input.next()).value)) as NoiseOptions;
const idle = new Set<WebSocket>();
let refused = 0;

type Kind = readonly [token: string | undefined, path: string, body: string];
const KINDS: readonly Kind[] = [
  [token, "/lock/noise", '{"owner": '],
  [token, "/lock/noise?ttl=soon&colour=red", ""],
  [token, "/lock/%FF", ""],
  [undefined, "/no/such/path", ""],
  ["mfk_truncated", "/lock/noise", ""],
  [generateToken().text, "/lock/noise", ""],
];

function openIdle(): Promise<void> {
  const options = { protocols: [SUBPROTOCOL], tls: { ca } };
  // The DOM's type of the constructor lacks Bun's options.
  const socket = new WebSocket(`wss://${HOST}:${port}/connect`, options as never);
  idle.add(socket);
  return new Promise((resolve, reject) => {
    socket.addEventListener("open", () => socket.send(JSON.stringify({ version: 1, token })));
    socket.addEventListener("message", () => resolve());
    socket.addEventListener("close", ({ code, reason }) => {
      idle.delete(socket);
      reject(new Error(`connection ${idle.size} closed (${code} ${reason}): check \`ulimit -n\``));
    });
  });
}

/** Sends one kind of request. It keeps its socket between turns, as it would under continuous load. */
class Sender {
  private connection: HttpConnection | undefined;

  constructor(
    private readonly kind: Kind,
    private readonly rate: number,
    private readonly isHttp: boolean,
  ) {}

  /** Follows a fixed schedule, and catches up after a slow reply. @param phase from 0 to 1 */
  async run(phase: number, signal: AbortSignal): Promise<void> {
    const everyMs = 1000 / this.rate;
    for (let dueMs = performance.now() + phase * everyMs; !signal.aborted; dueMs += everyMs) {
      if (dueMs > performance.now()) await Bun.sleep(dueMs - performance.now());
      await this.send();
    }
  }

  private async send(): Promise<void> {
    const [bearer, path, body] = this.kind;
    this.connection ??= await HttpConnection.open(HOST, port, { ca, token: bearer });
    const reply = await this.connection.request(this.isHttp ? "POST" : "\0", path, body).catch(() => undefined);
    if (reply !== undefined && reply.status < 400) throw new Error(`the node accepted ${path}`);
    if (reply !== undefined || !this.isHttp) refused++;
    if (reply !== undefined && this.isHttp) return;
    this.connection.close();
    this.connection = undefined;
  }
}

const kinds = Array.from({ length: SENDERS_PER_KIND }, () => KINDS).flat();
const senders = kinds.map((kind) => new Sender(kind, (perSecond * (1 - NOT_HTTP)) / kinds.length, true));
senders.push(new Sender([undefined, "", ""], perSecond * NOT_HTTP, false));

while ((await input.next()).value === "start") {
  for (let left = connections; left > 0; left -= OPENING_AT_ONCE) {
    await Promise.all(Array.from({ length: Math.min(OPENING_AT_ONCE, left) }, openIdle));
  }
  refused = 0;
  const startMs = performance.now();
  const turn = new AbortController();
  const sending = Promise.all(senders.map((sender, at) => sender.run(at / senders.length, turn.signal)));
  console.log("started");
  await input.next();
  const report: NoiseReport = { connections: idle.size, perSecond: (refused * 1000) / (performance.now() - startMs) };
  turn.abort();
  await sending;
  for (const socket of idle) socket.close();
  console.log(JSON.stringify(report));
}
process.exit(0);
