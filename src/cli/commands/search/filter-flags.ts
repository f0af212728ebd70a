/** The conditions that the searches of `queue` and `jobs` share. */
import { z } from "zod";
import { shownName } from "../../../api/names.ts";
import { filterInputs, isDottedPath, WallTime } from "../../../api/search.ts";
import { durationMsOf } from "../../../api/text/duration.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import { utf8Length } from "../../../core/kernel/utf8.ts";
import { CliError } from "../../support/cli-error.ts";
import type { ClientContext } from "../../support/definition/client-command.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { fieldFlag, optionalFlag } from "../../support/definition/flags.ts";

const filter = z.object(filterInputs);
const IsoTime = z.union([z.iso.date(), z.iso.datetime({ offset: true, local: true })]);

export const filterFlags = {
  anywhere: fieldFlag(filter, "anywhere", "This is the id, or the data, name or error contains it", "TEXT"),
  text: fieldFlag(filter, "text", "The data contains this text, in any letter case", "TEXT"),
  field: optionalFlag("The data has this value at this dotted path, as in customer.id=7", "PATH=VALUE", parseField),
  error: fieldFlag(filter, "error", "The last failure's reason contains this text, in any letter case", "TEXT"),
  errorGroup: fieldFlag(filter, "error_group", "The last failure is in this group, as `errors` prints it", "GROUP"),
  since: optionalFlag("From this time on: an ISO time or date, or a duration ago, such as 2h", "TIME", (input) =>
    parseTime("--since", input),
  ),
  until: optionalFlag("Up to this time. A time without an offset is UTC, and a date is its midnight", "TIME", (input) =>
    parseTime("--until", input),
  ),
};
export type FilterFlags = FlagValues<typeof filterFlags>;

export interface FilterFields {
  readonly anywhere: string | undefined;
  readonly text: string | undefined;
  readonly field: string | undefined;
  readonly value: string | undefined;
  readonly error: string | undefined;
  readonly error_group: string | undefined;
  readonly since_ms: number | undefined;
  readonly until_ms: number | undefined;
}

/** Converts the flags to a request's fields. @throws {CliError} if the times contradict each other */
export function filterFields({ anywhere, text, field, error, errorGroup, since, until }: FilterFlags): FilterFields {
  if ((since ?? 0) > (until ?? Infinity)) throw new CliError("usage", "--until must not be before --since.");
  return {
    anywhere,
    text,
    field: field?.path,
    value: field?.value,
    error,
    error_group: errorGroup,
    since_ms: since,
    until_ms: until,
  };
}

/** Whether any of {@link filterFlags} was given. */
export function hasFilter(flags: FilterFlags): boolean {
  return Object.values(filterFields(flags)).some((value) => value !== undefined);
}

/**
 * Warns if `--field` starts with `data.`. Call it after a search has found nothing. This is no error, because the data
 * may really have a field named `data`.
 */
export function warnOfDataPrefix(context: Pick<ClientContext, "warn">, { field }: FilterFlags): void {
  if (field?.path.startsWith("data.") !== true) return;
  context.warn(`A path begins inside the data: did you mean ${shownName(field.path.slice("data.".length))}?`);
}

/** The value stays a string, because a search treats the number 7 and the string "7" as equal. */
function parseField(input: string): { readonly path: string; readonly value: string } {
  const [, path, value] = /^([^=]*[^=\s!<>])=(?!=)(.*)$/s.exec(input) ?? [];
  if (path === undefined || value === undefined || !isDottedPath(path)) {
    throw new StartError(
      `--field must be PATH=VALUE, such as customer.id=7 or items.0.sku=A1, not ${shownName(input)}.`,
    );
  }
  if (Math.max(utf8Length(path), utf8Length(value)) <= limits.maxSearchTextBytes) return { path, value };
  throw new StartError(`--field takes a path and a value of at most ${limits.maxSearchTextBytes} bytes each.`);
}

function parseTime(flag: string, input: string): number {
  const agoMs = durationMsOf(input);
  const wallMs = agoMs === undefined ? isoTimeMs(input) : Math.round(Date.now() - agoMs);
  if (WallTime.safeParse(wallMs).success) return wallMs;
  throw new StartError(
    `${flag} must be a time after 1973, such as 2027-01-31 or 2027-01-31T08:00+07:00, or a duration ago, such as 2h, not ${shownName(input)}.`,
  );
}

/** The commands print times in UTC, so they read them as UTC too. @returns NaN if the text is not an ISO time */
export function isoTimeMs(input: string): number {
  // `IsoTime` requires seconds in a time that has an offset, so add them.
  const time = input.replace(" ", "T").replace(/(T\d\d:\d\d)(?=$|[Z+-])/, "$1:00");
  if (!IsoTime.safeParse(time).success) return Number.NaN;
  return Date.parse(/T[\d:.]+$/.test(time) ? `${time}Z` : time);
}
