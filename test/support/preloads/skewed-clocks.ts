/**
 * A preload module that skews the clocks as the file SKEWED_CLOCKS says, so the product needs no test switch. Load it
 * with `BUN_OPTIONS=--preload …`, which also works for the executable. Timers are not affected.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { CLOCK_POLL_MS, type ClockSkew, NO_SKEW, SkewedClock } from "./skewed-clock.ts";

const path = process.env["SKEWED_CLOCKS"];
if (path !== undefined) {
  const monotonicMs = performance.now.bind(performance);
  const wallMs = Date.now.bind(Date);
  const clock = new SkewedClock(monotonicMs, wallMs);
  let known = "";
  const look = (): void => {
    const said = read(path);
    if (said === known) return;
    known = said;
    const skew: ClockSkew = said === "" ? NO_SKEW : (JSON.parse(said) as ClockSkew);
    clock.set(skew);
    // The test waits for this acknowledgement.
    writeFileSync(`${path}.${process.pid}.seen`, String(skew.change));
  };
  look();
  setInterval(look, CLOCK_POLL_MS).unref();
  performance.now = () => clock.monotonicMs();
  Date.now = () => clock.wallMs();
}

/** Returns "" if the file does not exist. The writer renames it into place, so a read is never partial. */
function read(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return "";
  }
}
