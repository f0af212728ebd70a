import { WebSocket } from "ws";
import { loop } from "../clients/closed-loop.ts";
import { HOST } from "../servers/loopback.ts";
import { type LedgerSetup, openClients, type Run } from "./setups.ts";

interface Reply {
  readonly error?: unknown;
  readonly result?: {
    readonly data?: { readonly value: { readonly block: { readonly data: { readonly txs: string[] } } } };
  };
}

type Call = (method: string, params: object) => void;

/**
 * Sends transactions to all validators, and takes each for confirmed when it appears in a committed block of the first.
 * CometBFT's manual advises this over `broadcast_tx_commit`, which subscribes once for each transaction.
 */
export async function entries({ ports, callers, data }: LedgerSetup): Promise<Run> {
  const waiting = new Map<string, () => void>();
  const onBlock = ({ result }: Reply): void => {
    for (const tx of result?.data?.value.block.data.txs ?? []) {
      waiting.get(tx)?.();
      waiting.delete(tx);
    }
  };
  await new Promise<void>((resolve) => {
    const onReply = (reply: Reply): void => (reply.result?.data === undefined ? resolve() : onBlock(reply));
    void open(ports[0], onReply).then((call) => call("subscribe", { query: "tm.event='NewBlock'" }));
  });
  const callOf = await openClients(ports.length, (index) => open(ports[index], () => {}));
  let id = data.id;
  return (seconds) =>
    loop(callers, seconds, (caller) => {
      const tx = Buffer.from(JSON.stringify({ ...data, id: id++ })).toString("base64");
      callOf(caller)("broadcast_tx_async", { tx });
      return new Promise<void>((resolve) => waiting.set(tx, resolve));
    });
}

/** A refusal or a closed connection ends the process, and with it the contender. */
async function open(port: number | undefined, onReply: (reply: Reply) => void): Promise<Call> {
  // CometBFT names no subprotocol, and the project's declaration of `ws` demands one.
  const socket = new (WebSocket as unknown as typeof globalThis.WebSocket)(`ws://${HOST}:${port}/websocket`);
  socket.addEventListener("message", ({ data }: MessageEvent<string>) => {
    const reply = JSON.parse(data) as Reply;
    if (reply.error !== undefined) throw new Error(`CometBFT refused a request: ${JSON.stringify(reply.error)}`);
    onReply(reply);
  });
  socket.addEventListener("close", () => {
    throw new Error("CometBFT has closed a connection.");
  });
  await new Promise((resolve) => socket.addEventListener("open", resolve));
  let id = 0;
  return (method, params) => socket.send(JSON.stringify({ jsonrpc: "2.0", id: ++id, method, params }));
}
