/** Formats figures for people. The dashboard and `mufakat status` share these. */
export type Format = (value: number | null | undefined) => string;

export const UNITS = Object.entries({ d: 86_400_000, h: 3_600_000, min: 60_000, s: 1_000 });
const whole = numberFormat({ maximumFractionDigits: 0 });
const short = numberFormat({ maximumSignificantDigits: 3 });

/** Creates the format on first use, so that the start of a node or a command does not load the locale's data. */
function numberFormat(options: Intl.NumberFormatOptions): (value: number) => string {
  let format: Intl.NumberFormat | undefined;
  return (value) => (format ??= new Intl.NumberFormat("en", options)).format(value);
}

/** Formats an unknown value as a dash, so that it is not mistaken for zero. */
export function known(print: (value: number) => string): Format {
  return (value) => (typeof value === "number" && Number.isFinite(value) ? print(value) : "–");
}

/** @param units the size of each unit by its name, in ascending order */
function scaled(units: Readonly<Record<string, number>>): Format {
  return known((value) => {
    const [unit, size = 1] = Object.entries(units).findLast(([, each], at) => at === 0 || value >= each) ?? [];
    return `${short(value / size)} ${unit}`;
  });
}

export const count: Format = known((value) => whole(value));
export const percent: Format = known((value) => `${short(Math.round(value * 1000) / 10)}%`);
export const duration: Format = known((ms) => {
  if (ms < 120_000) return scaled({ ms: 1, s: 1_000 })(ms);
  const minutes = Math.floor(ms / 60_000);
  const hours = Math.floor(ms / 3_600_000);
  if (hours === 0) return `${minutes} min`;
  return hours < 24 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} d ${hours % 24} h`;
});
/** A configured duration, in the largest unit that does not round it. */
export const exact: Format = known((ms) => {
  const [unit, size] = UNITS.find(([, each]) => ms > 0 && ms % each === 0) ?? ["ms", 1];
  return `${whole(ms / size)} ${unit}`;
});
export const bytes: Format = scaled({ B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 });

export function plural(number: number, noun: string): string {
  return `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
}

/**
 * Extracts NAME from a lock owner of the form `NAME~ID`, which the client library generates. Other owners stay whole.
 */
export function clientOf(owner: string): string {
  return owner.replace(/(?<=.)~[a-z0-9]{12,}-\d+$/, "");
}
