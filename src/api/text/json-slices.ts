import { COLON, COMMA, JsonScanner, OPEN_OBJECT, QUOTE, skipSpace, skipTo } from "./json-scanner.ts";

/**
 * The source of each member of an object, by name and without surrounding whitespace. The last duplicate wins, as in
 * `JSON.parse`.
 *
 * @param json a valid JSON object
 */
export function memberSlices(json: Uint8Array): Map<string, Uint8Array> {
  const scanner = new JsonScanner(json);
  const decoder = new TextDecoder();
  const members = new Map<string, Uint8Array>();
  let at = skipSpace(json, skipTo(json, 0, OPEN_OBJECT) + 1);
  while (json[at] === QUOTE) {
    const nameEnd = scanner.skipString(at);
    const start = skipSpace(json, skipTo(json, nameEnd, COLON) + 1);
    const end = scanner.skipValue(start);
    members.set(JSON.parse(decoder.decode(json.subarray(at, nameEnd))) as string, json.subarray(start, end));
    at = skipSpace(json, end);
    if (json[at] === COMMA) at = skipSpace(json, at + 1);
  }
  return members;
}
