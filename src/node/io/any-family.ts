import { errorCode } from "../../core/kernel/thrown.ts";

/**
 * Listens on `host`. `::` accepts both address families and falls back to `0.0.0.0` on a machine without IPv6, because
 * a container image cannot know which network it will run in.
 */
export function listenOnAnyFamily<Server>(host: string, listen: (host: string) => Server): Server {
  try {
    return listen(host);
  } catch (error) {
    // The port may still be free on IPv4, but listening on only one family would hide the conflict.
    if (!/^[0:]*:[0:]*$/.test(host) || ["EADDRINUSE", "EACCES"].includes(errorCode(error) ?? "")) throw error;
    return listen("0.0.0.0");
  }
}
