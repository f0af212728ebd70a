/** The values that a JavaScript caller may pass in spite of the client's types, and what each of them must mean. */

export const REFUSED = Symbol("refused");

/** A value, and the well-typed value whose effect it must have. */
export type OddValue = readonly [label: string, given: unknown, meant: unknown];

/** An argument or an option. @param id a number that no other call uses */
export interface Place {
  readonly plain: (id: number) => unknown;
  readonly odd: (id: number) => readonly OddValue[];
}

/** An id with a `toJSON` method, like MongoDB's ObjectId. */
export class DatabaseId {
  readonly #text: string;

  constructor(text: string | number) {
    this.#text = String(text);
  }

  toJSON(): string {
    return this.#text;
  }
}

/** An application's own type, which is `{}` as JSON. */
export class UserId {
  readonly #text: string;

  constructor(text: string | number) {
    this.#text = String(text);
  }

  toString(): string {
    return this.#text;
  }
}

const refused = (values: Record<string, unknown>): OddValue[] =>
  Object.entries(values).map(([label, value]) => [label, value, REFUSED]);
const meaning = (meant: unknown, values: Record<string, unknown>): OddValue[] =>
  Object.entries(values).map(([label, value]) => [label, value, meant]);
const MISSING = { null: null, undefined };
const NOT_FINITE = { NaN, Infinity, "-Infinity": -Infinity };
const NO_SCALAR = { "a plain object": { id: 1 }, "a list": ["1"], bytes: Buffer.from("1"), "a symbol": Symbol("1") };

function place(plain: Place["plain"], odd: (plain: never, id: number) => OddValue[]): Place {
  return { plain, odd: (id) => odd(plain(id) as never, id) };
}

function wordsLike(text: string): OddValue[] {
  return [
    ...meaning(text, { "a database id": new DatabaseId(text), "an object with toString": new UserId(text) }),
    ...meaning(text, { "a boxed string": Object(text) }),
    ...refused({ ...MISSING, ...NOT_FINITE, ...NO_SCALAR, "a promise": Promise.resolve(text) }),
    ...refused({ "a Map": new Map(), "an invalid Date": new Date(NaN), false: false }),
  ];
}

/** Text with a fixed form, such as a choice. */
export const word = (text: string): Place => place(() => text, wordsLike);

/** A name or a key. */
export const name: Place = place(String, (text: string, id) => [
  ...wordsLike(text),
  ...meaning(text, { "a number": id, "a bigint": BigInt(id) }),
  ["a URL", new URL(`https://shop.example/${id}`), `https://shop.example/${id}`],
]);

export const number = (value: number): Place =>
  place(
    () => value,
    () => [
      ...meaning(value, { text: `${value}`, "a bigint": BigInt(value), "a decimal": new DatabaseId(value) }),
      ...refused({ ...MISSING, ...NOT_FINITE, ...NO_SCALAR, "a promise": Promise.resolve(value) }),
      ...refused({ "empty text": "", "text with a unit": `${value}s`, "a Date": new Date(value), true: true }),
    ],
  );

export const flag: Place = place(
  () => true,
  () => [
    ...meaning(true, { '"true"': "true", "1": 1 }),
    ...meaning(false, { '"false"': "false", '"0"': "0", "0": 0 }),
    ...refused({ ...MISSING, "a promise": Promise.resolve(false), "unclear text": "maybe", "an object": {}, NaN }),
  ],
);

/** An argument that takes any JSON value, such as a message's data. */
export const json: Place = place(
  (id) => ({ id }),
  (value: object) => [
    ...meaning(null, NOT_FINITE),
    ...refused({ undefined, "a promise": Promise.resolve(value), "a bigint": 1n, "a Set": new Set([1]) }),
  ],
);

/** A value that nothing else can stand for, such as a function or a signal. */
export const exactly = (value: unknown): Place =>
  place(
    () => value,
    () => refused({ ...MISSING, Infinity, text: "1", "a promise": Promise.resolve(value) }),
  );

/** Returns a copy of a place in which the odd values with the given labels have other expected meanings. */
export function except({ plain, odd }: Place, meanings: Record<string, unknown>): Place {
  const changed = ([label, given, meant]: OddValue): OddValue => [
    label,
    given,
    Object.hasOwn(meanings, label) ? meanings[label] : meant,
  ];
  return { plain, odd: (id) => odd(id).map(changed) };
}

export const optional = (given: Place): Place => except(given, { null: undefined, undefined });

export const listener: Place = optional(exactly(() => {}));
