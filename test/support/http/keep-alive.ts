import { readFileSync } from "node:fs";
import { eventually } from "../eventually.ts";

/** Linux's codes for an established connection and for its keep-alive timer, which it counts in hundredths of a second. */
const ESTABLISHED = "01";
const KEEP_ALIVE = "02";
const MS_PER_TICK = 10;

/**
 * Asks Linux about the connection from 127.0.0.1 to this port, because a runtime may accept an option and ignore it.
 *
 * @returns the time until its next TCP keep-alive probe
 * @throws if it gets no such timer
 */
export function keepAliveInMs(port: number): Promise<number> {
  const remote = `0100007F:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const read = (): number | undefined => {
    for (const line of readFileSync("/proc/net/tcp", "utf8").split("\n")) {
      const [, , to, state, , timer = ""] = line.trim().split(/\s+/);
      const [kind, ticks = ""] = timer.split(":");
      if (to === remote && state === ESTABLISHED && kind === KEEP_ALIVE)
        return Number.parseInt(ticks, 16) * MS_PER_TICK;
    }
    return undefined;
  };
  return eventually(read, { deadlineMs: 10_000, what: `TCP keep-alive on the connection to port ${port}` });
}
