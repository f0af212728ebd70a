/**
 * Groups failures by their cause. A group is the summary of a failure's reason, in which the parts that differ between
 * failures of one cause are masked: ids and numbers of any length, addresses and times. Ports and error codes stay.
 * They look like any other number, so the words around them decide.
 */
import { utf8Prefix } from "../kernel/utf8.ts";

/** Only this many characters of each end of a reason are read. */
const MAX_READ = 1024;
/** A longer group keeps this many characters of each end, because a chain of errors names its cause last. */
const END_CHARACTERS = 160;
const MAX_GROUP_BYTES = 1024;

/** Each pattern starts only at the beginning of a word, which keeps the time linear. */
const MASKS: readonly (readonly [pattern: RegExp, mask: string])[] = [
  [/\?[\w%.[\]-]+=[^\s"')]*/g, "?<query>"],
  [/(?<![\w.+-])[\w.+-]+@[\w-]+(?:\.[\w-]+)+/g, "<email>"],
  [/(?<![\da-f])[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}(?![\da-f])/gi, "<uuid>"],
  [/(?<!\d)\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?Z?/g, "<time>"],
  [/\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? (?:\d\d? [A-Z][a-z]{2}|[A-Z][a-z]{2} \d\d?) \d{4} \d\d:\d\d:\d\d/g, "<time>"],
  // One service often has many addresses.
  [/(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?!\.?\d)/g, "<ip>"],
  // A list of ids can have any length. Numbers in a row would also be slow to examine one by one.
  [/(?<![\w.:])\d+(?:(?:, ?| )\d+\b){2,}/g, "<number>"],
  // Base64, which the other rules would take for a path.
  [/(?<![\w+/])(?=[\w/]*\+|[\w+/]*=(?!\w)|[A-Za-z\d/]{120})[\w+/]{40,}=*/g, "<id>"],
];

/** A word or number, with the parts that `-` and `_` join to it, or a number with its decimals. */
const TOKEN = /\d+(?:[.,]\d+)+(?:[a-z]{1,2}\b)?|[\w-]+/g;
const QUANTITY = /^[\d.,]+(?:ns|[µum]?s|m|min|h|[kKMGT]i?B|px)?$/;
const NAME_WITH_DIGITS =
  /^(s3|ec2|v\d|(?:utf|sha|md|base|u?int|float|ipv|http|oauth|tlsv?|urllib|psycopg|sqlite)\d+)$/i;

const BEFORE_PORT =
  /(?<=(?:\bport\W{1,3}|(?:<ip>|localhost|::1|\]|\.[a-z]+|(?:\/\/|@|\b(?:to|at|E[A-Z]+) )[\w.-]+):))/y;
const CODE = /^(?:-?[\d.A-Z]+|0x[\da-f]+)$/i;
/** A leading `Error: ` is only the name of the error's class. */
const BEFORE_CODE =
  /(?<=(?!^error: )(?:\b(?:error|errno|err|http(?:\/[\d.]+)?|smtp|exit|signal|rc)|code|status|state)\W{1,4})/iy;
/** The codes of Oracle, Microsoft Entra, MongoDB and Prisma. */
const VENDOR_CODE = /^(?:ORA-\d{5}|AADSTS\d+|E1\d{4}|P[12]0\d\d)$/;
/** The usual failures of HTTP and SMTP. These numbers are codes in more places than others are. */
const STATUS = /^(?:40\d|41[0-5]|42[1-9]|45[0-2]|50[0-4]|52\d|53[05]|55[0-4])$/;
const BEFORE_STATUS = /(?<=(?:^|[([]|(?:ed|with|got|said|response|returns|(?<!Key)Error|Exception|->|=>):? ))/y;
/** A reason phrase or an enhanced status code, as in `404 Not Found` and `550 5.1.1`. */
const AFTER_STATUS = / \(?[A-Z][a-z]|[ -][45]\.\d/y;

export function errorGroupOf(reason: string): string {
  const masked = MASKS.reduce((text, [pattern, mask]) => text.replace(pattern, mask), summaryOf(reason))
    .replace(TOKEN, (token, at: number, text: string) => (isPortOrCode(token, at, text) ? token : maskToken(token)))
    .replace(/(<\w+>)(?:, ?\1)+/g, "$1")
    .trimEnd();
  const isLong = masked.length > 2 * END_CHARACTERS;
  const group = isLong ? `${masked.slice(0, END_CHARACTERS)}…${masked.slice(-END_CHARACTERS)}` : masked;
  return utf8Prefix(group.toWellFormed(), MAX_GROUP_BYTES);
}

/** The first line, unless that only introduces the cause. */
function summaryOf(reason: string): string {
  const start = withoutColours(reason.slice(0, MAX_READ)).trim();
  const first = (start.split(/[\r\n]/, 1)[0] ?? "").trimEnd();
  // Prisma and Python's tracebacks quote source code, and name the cause in their last line.
  if (/ invocation(?: in|:)$|^Traceback /.test(first) && first !== start) {
    const end = withoutColours(reason.slice(-MAX_READ)).trimEnd();
    return `${first} ${end.slice(end.lastIndexOf("\n") + 1).trim()}`;
  }
  // Pydantic lists the fields and their faults, each followed by the input.
  if (/\d validation errors? for /.test(first)) return (start.split(" [type=")[0] ?? "").replaceAll(/\s+/g, " ");
  return /[:[{]$/.test(first) ? start.replaceAll(/\s+/g, " ") : first;
}

function withoutColours(text: string): string {
  return text.replaceAll(/\p{Cc}\[[\d;]*m/gu, "");
}

function isPortOrCode(token: string, at: number, text: string): boolean {
  if (token.length > 12 || !/\d/.test(token)) return false;
  const isAt = (context: RegExp, position = at): boolean => {
    context.lastIndex = position;
    return context.test(text);
  };
  if ((CODE.test(token) && isAt(BEFORE_CODE)) || VENDOR_CODE.test(token)) return true;
  if (/^\d{2,5}$/.test(token) && isAt(BEFORE_PORT)) return true;
  if (/^[45]\.\d\.\d+$/.test(token)) return true;
  return STATUS.test(token) && (isAt(BEFORE_STATUS) || isAt(AFTER_STATUS, at + token.length));
}

function maskToken(token: string): string {
  if (token.length < 7 && !/\d/.test(token)) return token;
  if (QUANTITY.test(token)) return "<number>";
  // The prefix of an id such as Stripe's `cus_NffrFeUfNV2Hib` says what kind of thing it is.
  const prefix = /^[a-z]{2,8}_(?=[A-Za-z\d]{14,}$)(?=.*\d|(?:.*?[A-Z]){3})/.exec(token)?.[0];
  if (prefix !== undefined) return `${prefix}<id>`;
  const parts = token.split(/([-_])/);
  const isId = (part: string): boolean =>
    /\D/.test(part) && /\d|^[a-f]{7,}$/.test(part) && !NAME_WITH_DIGITS.test(part);
  if (parts.some(isId) || isRandom(token)) return "<id>";
  return parts.map((part) => (/^\d+$/.test(part) ? "<number>" : part)).join("");
}

/** Whether a token of mixed case is random, rather than a name in camel case, which consists mostly of syllables. */
function isRandom(token: string): boolean {
  if (token.length < 10 || !/[a-z][A-Z]/.test(token)) return false;
  const words = (token.match(/[A-Z]?[a-z]+/g) ?? []).filter(
    (word) => word.length >= 3 && /[aeiouy]/i.test(word) && !/[^aeiouy]{4}/i.test(word),
  );
  return words.join("").length < 0.6 * token.length;
}
