/** Parses the search box. Plain text matches anywhere, and a term such as `name:send` narrows the search. */
import { durationMsOf } from "../../../api/text/duration.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { utf8Length } from "../../../core/kernel/utf8.ts";
import { clockTime, unshown } from "../../format.ts";
import type { Conditions, ItemSource } from "./source.ts";

export type Query =
  | {
      readonly conditions: Conditions;
      /** The job that the text may name, as in `send #order-41`. If that job exists, the text means only it. */
      readonly named?: Conditions;
    }
  | { readonly fault: string };

/** A colon that is followed by a space is ordinary text, as in a pasted `Error: timeout`. */
const TERM = /(?<=^|\s)(id|name|error|since|until|data\.[^\s:="]+)[:=](?:"([^"]+)"|(\S+))/g;
/** A piece of JSON is all text, even if one of its strings looks like a term. */
const JSON_START = /^(?:[[{]\s*)*"[^"]*"\s*:/;
const LOCAL_TIME = /^\d{4}-\d\d-\d\d(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?)?$/;

export function parseQuery(typed: string, noun: ItemSource["noun"], nowMs: number): Query {
  // Phones and chat programs turn straight quotes into curly ones.
  const text = unshown(typed).replace(/(?<=^|[\s:=])[“„]([^“”]*)[”“]/g, '"$1"');
  if (utf8Length(text) > limits.maxSearchTextBytes)
    return { fault: `The search is longer than ${limits.maxSearchTextBytes} bytes.` };
  const phrase = /^"([^"]+)"$/.exec(text)?.[1];
  if (phrase !== undefined) return { conditions: { anywhere: phrase } };
  if (JSON_START.test(text)) return { conditions: { anywhere: text } };
  const conditions: Conditions = {};
  for (const [, key = "", quoted, bare = ""] of text.matchAll(TERM)) {
    const term = readTerm(key, quoted ?? bare, noun, nowMs);
    if (typeof term === "string") return { fault: term };
    if (Object.keys(term).some((name) => name in conditions))
      return { fault: `A search can have only one ${key.replace(/\..*/s, "")} term.` };
    Object.assign(conditions, term);
  }
  if ((conditions.since_ms ?? 0) > (conditions.until_ms ?? Infinity))
    return { fault: "The time of until: is before that of since:." };
  const rest = text.replace(new RegExp(`${TERM.source}\\s*`, "g"), "").trim();
  if (rest === "") return { conditions };
  const asText = { conditions: { ...conditions, anywhere: rest.replace(/^"([^"]+)"$/, "$1") } };
  const [, name, id] = /^(?:([^"].*?)\s+)?#(.+)$/.exec(rest) ?? [];
  if (noun !== "job" || id === undefined) return asText;
  return { ...asText, named: { ...(name !== undefined && { name }), id, ...conditions } };
}

/** @returns a message if the term is wrong */
function readTerm(key: string, value: string, noun: ItemSource["noun"], nowMs: number): Conditions | string {
  if (key.startsWith("data.")) return { field: key.slice("data.".length), value };
  if (key === "name" && noun === "message")
    return "Messages have no name. For a field of their data, use data.name:VALUE.";
  if (key !== "since" && key !== "until") return { [key]: value };
  const atMs = timeOf(value, nowMs);
  if (atMs === undefined) return `${key}: takes a duration such as 2h, or a time such as 2027-01-31T14:30.`;
  return { [`${key}_ms`]: atMs };
}

/** A time without an offset is in the browser's zone, like all times on the page. */
function timeOf(text: string, nowMs: number): number | undefined {
  if (LOCAL_TIME.test(text)) return Date.parse(text.includes("T") ? text : `${text}T00:00`) || undefined;
  const agoMs = /[a-z]/.test(text) ? durationMsOf(text) : undefined;
  return agoMs === undefined ? undefined : Math.max(0, Math.round(nowMs - agoMs));
}

/** Describes the parsed search in phrases that can follow the word "jobs". */
export function describeConditions(conditions: Conditions): string[] {
  const {
    anywhere,
    id,
    name,
    field,
    value,
    error,
    error_group: group,
    since_ms: sinceMs,
    until_ms: untilMs,
  } = conditions;
  return [
    anywhere !== undefined && `containing “${anywhere}”`,
    id !== undefined && `with the id “${id}”`,
    name !== undefined && `named “${name}”`,
    field !== undefined && `whose data has ${field} = ${String(value)}`,
    error !== undefined && `whose error contains “${error}”`,
    group !== undefined && `with the error “${group}”`,
    sinceMs !== undefined && `since ${clockTime(sinceMs)}`,
    untilMs !== undefined && `until ${clockTime(untilMs)}`,
  ].filter((phrase) => phrase !== false);
}
