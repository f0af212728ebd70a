import { connect, isIP, type Socket } from "node:net";
import { connect as connectSecurely } from "node:tls";
import { nodeLimits } from "../../../limits.ts";
import { hostOf, portOf } from "./allowed-targets.ts";

/** Opens a connection to exactly this address. With https, the certificate must name the URL's host. */
export type Dial = (url: URL, address: string, timeoutMs: number) => Promise<Socket>;

export const systemDial: Dial = (url, address, timeoutMs) =>
  new Promise((resolve, reject) => {
    const name = hostOf(url);
    const options = { host: address, port: portOf(url), noDelay: true };
    const isSecure = url.protocol === "https:";
    const socket = isSecure
      ? connectSecurely({ ...options, ...(isIP(name) === 0 && { servername: name }) })
      : connect(options);
    const fail = (error: Error): void => {
      clearTimeout(timer);
      socket.destroy();
      reject(error);
    };
    const timer = setTimeout(
      () => fail(Object.assign(new Error("no connection in time"), { code: "ETIMEDOUT" })),
      timeoutMs,
    );
    socket.on("error", fail).once(isSecure ? "secureConnect" : "connect", () => {
      clearTimeout(timer);
      // The endpoint may take an hour to answer. Without TCP keep-alive probes, a NAT would forget the connection and
      // drop the answer.
      resolve(socket.setKeepAlive(true, nodeLimits.tcpKeepAliveMs));
    });
  });
