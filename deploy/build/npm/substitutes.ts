/** Stand-ins for what the server's code uses and Node 20 or Deno lacks. `portable.ts` puts them into the bundle. */
import { Buffer } from "node:buffer";

export function withResolvers<Value>(): PromiseWithResolvers<Value> {
  const resolvers = {} as PromiseWithResolvers<Value>;
  resolvers.promise = new Promise((resolve, reject) => Object.assign(resolvers, { resolve, reject }));
  return resolvers;
}

export function groupBy<Key, Item>(items: Iterable<Item>, keyOf: (item: Item, at: number) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const [at, item] of [...items].entries()) {
    const key = keyOf(item, at);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}

export function appendHex(text: string, byte: number): string {
  return text + byte.toString(16).padStart(2, "0");
}

export function fromHex(text: string): Uint8Array {
  const bytes = new Uint8Array(Buffer.from(text, "hex"));
  if (2 * bytes.length !== text.length) throw new SyntaxError("The text is not hexadecimal.");
  return bytes;
}

export class Bytes extends Array<number> {
  toBase64({ alphabet = "base64", omitPadding = false }: Parameters<Uint8Array["toBase64"]>[0] = {}): string {
    const text = Buffer.from(this).toString(alphabet).replace(/=+$/, "");
    return omitPadding ? text : text.padEnd(4 * Math.ceil(text.length / 4), "=");
  }
}

export function appendByte(bytes: Bytes, byte: number): Bytes {
  bytes.push(byte);
  return bytes;
}

export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}

interface ZonedTime {
  readonly offsetNanoseconds: number;
  getTimeZoneTransition(direction: "next" | "previous"): { readonly epochMilliseconds: number };
}

/** Short enough that a zone's offset changes at most once within it. */
const HORIZON_MS = 3 * 86_400_000;

/**
 * The part of `Temporal.Instant` that schedules use. `Intl` does not list transitions, so this searches for the nearest.
 * If it finds none, it reports the horizon, which a schedule handles as a transition between equal offsets.
 */
export function instantAt(ms: number): { toZonedDateTimeISO(zone: string): ZonedTime } {
  return {
    toZonedDateTimeISO(zone) {
      const offsetAt = offsetsOf(zone);
      return {
        offsetNanoseconds: offsetAt(ms) * 1e9,
        getTimeZoneTransition(direction) {
          let low = direction === "next" ? ms : ms - 1 - HORIZON_MS;
          let high = low + HORIZON_MS;
          const before = offsetAt(low);
          if (offsetAt(high) === before) return { epochMilliseconds: direction === "next" ? high : low + 1 };
          while (high - low > 1) {
            const middle = Math.floor((low + high) / 2);
            if (offsetAt(middle) === before) low = middle;
            else high = middle;
          }
          return { epochMilliseconds: high };
        },
      };
    },
  };
}

/** @returns a function that gives the zone's offset at an instant, in seconds */
function offsetsOf(timeZone: string): (ms: number) => number {
  // Node 20 does not accept an offset as a zone.
  if (/^[+-]([01]\d|2[0-3])(:?[0-5]\d)?$/.test(timeZone)) return () => secondsOf(timeZone);
  const format = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" });
  return (ms) => secondsOf(format.format(ms));
}

function secondsOf(offset: string): number {
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /([+-])(\d\d):?(\d\d)?:?(\d\d)?$/.exec(offset) ?? [];
  return (sign === "-" ? -1 : 1) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds));
}
