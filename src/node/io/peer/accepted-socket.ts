import type { Socket } from "bun";
import { nodeLimits } from "../../limits.ts";
import type { PeerContext } from "./options.ts";
import type { PeerFault } from "./refusals.ts";
import { codeOrMessage, rethrow } from "./socket.ts";
import { acceptTls, CertifiedPeer, startsTls, verifyPeer } from "./tls.ts";

export interface SocketEvents {
  /** Delivers plain or decrypted bytes. */
  onData(chunk: Uint8Array): void;
  onDrain(): void;
  /** Reports that the connection is refused. The callee must terminate the socket. */
  reject(fault: PeerFault): void;
  end(reason: string): void;
}

/**
 * The byte stream of an accepted connection. Its first bytes decide between plain and TLS, so one port serves both. A
 * TLS stream delivers nothing until the peer's certificate is verified.
 */
export class AcceptedSocket {
  /** The remote address, without the prefix that a dual-stack listener adds to IPv4. */
  readonly source: string;
  /** Undefined on a plain connection. */
  peer: CertifiedPeer | undefined;
  /** The bytes received before the connection was recognized as plain, or finished its TLS handshake. */
  openingBytes = 0;
  private state: "undecided" | "plain" | "handshaking" | "secure" | "closed" = "undecided";
  /** At most two bytes that may start a TLS record. */
  private held: Uint8Array | undefined;

  constructor(
    private readonly context: PeerContext,
    private socket: Socket<unknown>,
    private readonly events: SocketEvents,
  ) {
    // A socket that was reset before it was accepted has no address.
    this.source = (socket.remoteAddress as string | undefined)?.replace(/^::ffff:/, "") ?? "unknown";
    socket.setNoDelay(true);
  }

  /** Takes every chunk from the wire, including ciphertext that Bun decrypts separately. */
  onWire(chunk: Uint8Array): void {
    if (this.state === "plain") this.events.onData(chunk);
    if (this.state !== "undecided" && this.state !== "handshaking") return;
    this.openingBytes += chunk.length;
    if (this.state === "undecided") this.decide(this.held === undefined ? chunk : Buffer.concat([this.held, chunk]));
    else if (this.openingBytes > nodeLimits.maxTlsHandshakeBytes) this.events.reject(TOO_LONG);
  }

  write(bytes: Uint8Array, offset: number, size: number): number {
    return this.socket.write(bytes, offset, size);
  }

  end(): void {
    this.state = "closed";
    this.socket.end();
  }

  terminate(): void {
    this.state = "closed";
    this.socket.terminate();
  }

  private decide(bytes: Uint8Array): void {
    const isTls = startsTls(bytes);
    if (isTls === undefined) this.held = Uint8Array.from(bytes);
    else if (isTls) this.startTls(bytes);
    else if (this.context.tls?.step === "require") this.events.reject(PLAIN);
    else {
      this.state = "plain";
      this.events.onData(bytes);
    }
  }

  private startTls(bytes: Uint8Array): void {
    const { context, events } = this;
    const credentials = context.tls?.credentials();
    if (credentials === undefined) return events.reject(TLS_OFF);
    if (bytes.length > nodeLimits.maxTlsHandshakeBytes) return events.reject(TOO_LONG);
    if (!context.sources.mayStartTls(this.source)) return events.reject(TOO_FREQUENT);
    this.state = "handshaking";
    try {
      this.socket = acceptTls(this.socket, credentials, bytes, {
        open: (socket) => void (this.socket = socket),
        handshake: (socket, _success, error) => {
          if (this.state === "handshaking") this.onVerdict(verifyPeer(socket, error, credentials));
        },
        data: (_socket, chunk) => {
          if (this.state === "secure") events.onData(chunk);
        },
        drain: () => events.onDrain(),
        close: () => events.end("the peer closed the connection"),
        error: (_socket, error) => rethrow(error),
      });
    } catch (error) {
      events.reject({ reason: "tls_failed", text: `TLS could not start (${codeOrMessage(error)}): check --tls here` });
    }
  }

  private onVerdict(verdict: CertifiedPeer | PeerFault): void {
    if (!(verdict instanceof CertifiedPeer)) return this.events.reject(verdict);
    this.peer = verdict;
    this.state = "secure";
  }
}

const PLAIN: PeerFault = {
  reason: "plain",
  text: 'it does not use TLS: start it with --peer-tls require and a --tls file from "mufakat certs issue", or a directory from the issuer of the other nodes',
};
const TLS_OFF: PeerFault = {
  reason: "tls_off",
  text: "it uses TLS, which is off here: give every node --peer-tls accept before any node dials TLS",
};
const TOO_LONG: PeerFault = {
  reason: "tls_failed",
  text: `its TLS handshake exceeds ${nodeLimits.maxTlsHandshakeBytes} bytes: let only nodes reach the peer port`,
};
const TOO_FREQUENT: PeerFault = {
  reason: "overloaded",
  text: "unknown addresses start too many TLS handshakes: let only nodes reach the peer port",
};
