import { type OptionReaders, readOptions } from "../options.ts";

/**
 * Like `readOptions`, for a method that is never the callback of `map`. Otherwise `set(key, value, 60_000, tags)` would
 * pass for such a call, and lose its TTL and its tags.
 */
export function readLastOptions<Options extends object>(
  method: string,
  given: Options | undefined,
  known: OptionReaders<NoInfer<Options>>,
  surplus: unknown,
): Options {
  return surplus === undefined || surplus === null
    ? readOptions(method, given, known)
    : readOptions(method, {} as Options, known, surplus);
}
