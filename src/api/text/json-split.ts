/**
 * Reads a request or a reply without parsing the user's JSON in it.
 *
 * A *body* is a user's own value, such as a message, and the *envelope* is the rest of the document. One pass over the
 * bytes validates both, and notes where the bodies are. `JSON.parse` then gets only the envelope, in which each body is
 * replaced by its index. So a node never builds the objects of a body, a client builds them once, and a number such as
 * 12345678901234567890 keeps its digits.
 */
import { readUtf8 } from "../../core/kernel/utf8.ts";
import {
  BACKSLASH,
  CLOSE_LIST,
  CLOSE_OBJECT,
  COLON,
  COMMA,
  JsonScanner,
  OPEN_LIST,
  OPEN_OBJECT,
  QUOTE,
  skipSpace,
  skipTo,
  SPACE,
} from "./json-scanner.ts";

/** Says which members of an input or output hold bodies. If a member is an array, this applies to each element. */
export interface JsonPlaces {
  readonly [member: string]: JsonPlaces | true;
}

/** Makes the value that represents a body. `body` is a view, so keeping it keeps the whole document in memory. */
type Wrap = (body: Uint8Array) => unknown;

/**
 * Says where the user's own JSON values are in a request `[id, name, input]` or a reply `[id, status, output]`, given
 * the first two elements.
 */
type PlacesOf = (id: unknown, nameOrStatus: unknown) => JsonPlaces | undefined;

/** The input of a request or the output of a reply, if it can have bodies. */
interface Carrier {
  readonly places: JsonPlaces;
  readonly start: number;
  readonly end: number;
}

/** Up to this many bytes, a plain loop is faster than creating a view and making a native call. */
const SHORT_BYTES = 128;
const decoder = new TextDecoder();

/**
 * A scanned document. `document` and `frame` throw a `SyntaxError` for invalid JSON, but do not check for valid UTF-8.
 */
export class JsonSplit {
  private readonly scanner: JsonScanner;
  /** The start and the end of each body. */
  private readonly cuts: number[] = [];
  /** The {@link Carrier} (input or output) of each request or reply of a frame, in the frame's order. */
  private readonly carriers: (Carrier | undefined)[] = [];
  private at = 0;
  /** The start and end offsets of the bodies that the sender has validated, and the index of the next such body. */
  private known: readonly number[] = [];
  private nextKnown = 0;
  /** The current and the greatest nesting of the containers that this class enters. The scanner counts the rest. */
  private depth = 0;
  private deepest = 0;

  private constructor(
    private readonly json: Uint8Array,
    private readonly places?: JsonPlaces,
    maxDepth?: number,
  ) {
    this.scanner = new JsonScanner(json, maxDepth);
  }

  static document(json: Uint8Array, places?: JsonPlaces, maxDepth?: number): JsonSplit {
    const split = new JsonSplit(json, places, maxDepth);
    split.value(places);
    return split.finish();
  }

  /**
   * Scans a frame of the WebSocket protocol, which is a list of requests or of replies.
   *
   * @param known the start and the end of bodies that a trusted sender has validated, in ascending order
   */
  static frame(json: Uint8Array, placesOf: PlacesOf, known?: readonly number[]): JsonSplit {
    const split = new JsonSplit(json);
    if (known !== undefined) split.known = known;
    for (let more = split.enter(OPEN_LIST); more; more = split.next(CLOSE_LIST))
      split.carriers.push(split.call(placesOf));
    return split.finish();
  }

  /** False if the document is surely within the bounds. Otherwise `checkBounds` must decide. */
  mayExceed(maxDepth: number, maxFields: number): boolean {
    return this.deepest + this.scanner.deepest > maxDepth || this.scanner.members > maxFields;
  }

  /** The JSON bytes of the input or output of a frame's request or reply at `position`, if it can have bodies. */
  sourceAt(position: number): Uint8Array | undefined {
    const carrier = this.carriers[position];
    return carrier && this.json.subarray(carrier.start, carrier.end);
  }

  /** Returns what `JSON.parse` would, but with the result of `wrap` for each body. */
  parse(wrap: Wrap): unknown {
    const value: unknown = JSON.parse(decoder.decode(this.envelope()));
    if (this.places !== undefined) this.restore(value, this.places, wrap);
    this.carriers.forEach(
      (carrier, at) => carrier && this.restore((value as unknown[][])[at]?.[2], carrier.places, wrap),
    );
    return value;
  }

  private call(placesOf: PlacesOf): Carrier | undefined {
    if (!this.enter(OPEN_LIST)) return undefined;
    const id = this.small();
    if (!this.next(CLOSE_LIST)) return undefined;
    const places = placesOf(id, this.small());
    if (!this.next(CLOSE_LIST)) return undefined;
    const start = skipSpace(this.json, this.at);
    this.value(places);
    const end = this.at;
    while (this.next(CLOSE_LIST)) this.skip();
    return places && { places, start, end };
  }

  private value(places: JsonPlaces | true | undefined): void {
    const start = skipSpace(this.json, this.at);
    if (places === undefined) this.skip();
    else if (places === true) this.cuts.push(start, this.skipBody(start));
    else if (this.json[start] !== OPEN_LIST) this.object(places);
    else for (let more = this.enter(OPEN_LIST); more; more = this.next(CLOSE_LIST)) this.object(places);
  }

  private object(places: JsonPlaces): void {
    const { json, scanner } = this;
    for (let more = this.enter(OPEN_OBJECT); more; more = this.next(CLOSE_OBJECT)) {
      const start = skipTo(json, this.at, QUOTE);
      const end = scanner.skipString(start);
      this.at = skipTo(json, end, COLON) + 1;
      scanner.members++;
      let place: JsonPlaces | true | undefined;
      for (const name in places) if (spells(json, start, end, name)) place = places[name];
      this.value(place);
    }
  }

  /**
   * Enters the object or array that begins with `opener`. If it is empty, or the value is of another kind, skips the
   * value and returns false.
   */
  private enter(opener: number): boolean {
    const { json } = this;
    const start = skipSpace(json, this.at);
    // In ASCII, each closing bracket comes two after its opening one.
    if (json[start] !== opener || json[skipSpace(json, start + 1)] === opener + 2) {
      this.skip();
      return false;
    }
    this.at = start + 1;
    this.deepest = Math.max(this.deepest, ++this.depth);
    return true;
  }

  /** Moves past the next comma. If the object or array ends instead, leaves it and returns false. */
  private next(closer: number): boolean {
    const at = skipSpace(this.json, this.at);
    this.at = at + 1;
    if (this.json[at] === COMMA) return true;
    skipTo(this.json, at, closer);
    this.depth--;
    return false;
  }

  private skip(): number {
    return (this.at = this.scanner.skipValue(this.at));
  }

  private skipBody(start: number): number {
    const { known } = this;
    while (this.nextKnown < known.length && (known[this.nextKnown] as number) < start) this.nextKnown += 2;
    const isKnown = this.nextKnown < known.length && known[this.nextKnown] === start;
    return isKnown ? (this.at = known[this.nextKnown + 1] as number) : this.skip();
  }

  /** Parses an id, a status or the name of an operation. */
  private small(): unknown {
    return parseSmall(this.json, this.at, this.skip());
  }

  private finish(): this {
    if (skipSpace(this.json, this.at) < this.json.length) throw new SyntaxError("The JSON is followed by more text.");
    return this;
  }

  private envelope(): Uint8Array {
    const { json, cuts } = this;
    if (cuts.length === 0) return json;
    const maxDigits = String(cuts.length).length;
    let size = json.length;
    for (let i = 0; i < cuts.length; i += 2) size += maxDigits - ((cuts[i + 1] as number) - (cuts[i] as number));
    const envelope = new Uint8Array(size);
    for (let i = 0, from = 0, to = 0; ; i += 2) {
      const length = (i < cuts.length ? (cuts[i] as number) : json.length) - from;
      if (length > SHORT_BYTES) envelope.set(json.subarray(from, from + length), to);
      else for (let k = 0; k < length; k++) envelope[to + k] = json[from + k] as number;
      if (i === cuts.length) return envelope;
      to += length;
      const index = String(i);
      for (let k = 0; k < maxDigits; k++) envelope[to++] = k < index.length ? index.charCodeAt(k) : SPACE;
      from = cuts[i + 1] as number;
    }
  }

  /**
   * Visits the same places as {@link value}, and replaces each placeholder index with the wrapped body that it stands
   * for.
   */
  private restore(value: unknown, places: JsonPlaces, wrap: Wrap): void {
    const { json, cuts } = this;
    for (const each of Array.isArray(value) ? (value as unknown[]) : [value]) {
      if (typeof each !== "object" || each === null) continue;
      const members = each as Record<string, unknown>;
      for (const name in places) {
        if (!Object.hasOwn(members, name)) continue;
        const place = places[name] as JsonPlaces | true;
        const member = members[name];
        if (place === true) members[name] = wrap(json.subarray(cuts[member as number], cuts[(member as number) + 1]));
        else this.restore(member, place, wrap);
      }
    }
  }
}

/** Whether a JSON string is the given ASCII name. It may be written with escapes: `"d\u0061ta"` is `data`. */
function spells(json: Uint8Array, start: number, end: number, name: string): boolean {
  let same = 0;
  while (same < name.length && json[start + 1 + same] === name.charCodeAt(same)) same++;
  if (same === name.length) return end - start === same + 2;
  return json[start + 1 + same] === BACKSLASH && parseSmall(json, start, end) === name;
}

function parseSmall(json: Uint8Array, start: number, end: number): unknown {
  const text = end - start > SHORT_BYTES ? undefined : readUtf8(json, start, end);
  return JSON.parse(text ?? decoder.decode(json.subarray(start, end)));
}
