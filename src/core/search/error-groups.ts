import { utf8Prefix } from "../kernel/utf8.ts";

/** Only this many characters of a reason are read. */
const MAX_READ = 1024;
const MAX_GROUP_BYTES = 256;

/** Each pattern starts only at the beginning of a word, which keeps the time linear. */
const MASKS: readonly (readonly [pattern: RegExp, mask: string])[] = [
  [/(?<![\w.+-])[\w.+-]+@[\w-]+(?:\.[\w-]+)+/g, "<email>"],
  [/(?<![\da-f])[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}(?![\da-f])/gi, "<uuid>"],
  [/(?<!\d)\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?Z?/g, "<time>"],
  // Hashes and MongoDB's ids. A word of only digits is left to the next pattern.
  [/\b(?=\d*[a-f])(?=[a-f]*\d)[\da-f]{16,}\b/gi, "<id>"],
  // Keep numbers of up to three digits, such as HTTP status codes, because they distinguish errors.
  [/\d{4,}/g, "<number>"],
];

/** The first line of a failure's reason, without the parts that differ between failures of one cause. */
export function errorGroupOf(reason: string): string {
  const whole = reason.slice(0, MAX_READ).trim();
  const [first = ""] = whole.split(/[\r\n]/, 1);
  // A first line that ends in `:`, `[` or `{` only introduces the cause, as in Prisma's and Zod's errors. Use the
  // following lines too.
  const line = /[:[{]$/.test(first.trimEnd()) ? whole.replaceAll(/\s+/g, " ") : first;
  const masked = MASKS.reduce((text, [pattern, mask]) => text.replace(pattern, mask), line);
  return utf8Prefix(masked.toWellFormed(), MAX_GROUP_BYTES).trimEnd();
}
