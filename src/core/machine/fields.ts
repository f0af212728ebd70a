import { assert } from "../kernel/assert.ts";
import { type ByteReader, type ByteWriter, demand, readFlag } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import type { BlockReader, BlockWriter, Pieces } from "../kernel/snapshot-blocks.ts";
import type { Steps } from "../kernel/steps.ts";
import { readText, writeText } from "./codec.ts";
import { unrolled } from "./unrolled.ts";

/** The format of one value. The writer asserts what the reader checks, so an undecodable value is never stored. */
export interface Field<Value> {
  write(this: void, writer: ByteWriter, value: Value): void;
  /**
   * @param level refuses what a later feature level introduces, as the release of that level did (rule R7)
   * @throws {DecodeError}
   */
  read(this: void, reader: ByteReader, level?: number): Value;
  /** The value's format in a snapshot, if that differs. In a snapshot, a long value spans several blocks. */
  readonly stored?: StoredForm<Value> | undefined;
}

export interface StoredForm<Value> {
  write(this: void, out: BlockWriter, value: Value): Pieces;
  read(this: void, input: BlockReader): Steps<Value>;
}

/** Named fields. They are written in the order in which they are listed. */
export type Fields = Readonly<Record<string, Field<unknown>>>;
export type ValueOf<F> = F extends Field<infer Value> ? Value : never;
export type Values<Named extends Fields> = { readonly [Name in keyof Named]: ValueOf<Named[Name]> };

/** An integer in 0…2⁵³−1. */
export const varint: Field<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
};

export const byte: Field<number> = { write: (writer, value) => writer.u8(value), read: (reader) => reader.u8() };

export const flag: Field<boolean> = { write: (writer, value) => writer.u8(value ? 1 : 0), read: readFlag };

/** Text of any length. */
export const string: Field<string> = {
  write: (writer, value) => writer.string(value),
  read: (reader) => reader.string(),
};

/** Bytes of any length. Reading returns a view, not a copy. */
export const blob: Field<Uint8Array> = {
  write: (writer, value) => writer.blob(value),
  read: (reader) => reader.blob(),
};

export const positive: Field<number> = between(1, Number.MAX_SAFE_INTEGER);
export const name: Field<string> = text(1, limits.maxNameBytes);

/** An integer in `min`…`max`. */
export function between(min: number, max: number): Field<number> {
  const rule = `number must be ${min} to ${max}`;
  return {
    write(writer, value) {
      assert(value >= min && value <= max, rule);
      writer.varint(value);
    },
    read(reader) {
      const value = reader.varint();
      demand(value >= min && value <= max, rule);
      return value;
    },
  };
}

export function upTo(max: number): Field<number> {
  return between(0, max);
}

export function text(minBytes: number, maxBytes: number): Field<string> {
  return {
    write: (writer, value) => writeText(writer, value, minBytes, maxBytes),
    read: (reader) => readText(reader, minBytes, maxBytes),
  };
}

/** One byte: the value's index in `values`. Append only. */
export function oneOf<const Value>(values: readonly Value[]): Field<Value> {
  return {
    write(writer, value) {
      const code = values.indexOf(value);
      assert(code >= 0, "the value has no code");
      writer.u8(code);
    },
    read(reader) {
      const code = reader.u8();
      demand(code < values.length, "unknown code");
      return values[code] as Value;
    },
  };
}

/** A field with a fixed value, which takes no bytes in the encoding. */
export function constant<const Value>(value: Value): Field<Value> {
  return { write() {}, read: () => value };
}

/** A flag, then the value if there is one. */
export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  const { stored } = field;
  return {
    write(writer, value) {
      writer.u8(value === undefined ? 0 : 1);
      if (value !== undefined) field.write(writer, value);
    },
    read: (reader, level) => (readFlag(reader) ? field.read(reader, level) : undefined),
    stored: stored && {
      *write(out, value) {
        flag.write(out.bytes, value !== undefined);
        if (value !== undefined) yield* stored.write(out, value);
      },
      *read(input) {
        return readFlag(input.bytes) ? yield* stored.read(input) : undefined;
      },
    },
  };
}

/** A count, then the items. An item must take at least one byte, so that a forged count cannot allocate much. */
export function list<Item>(item: Field<Item>, min = 0, max = Number.MAX_SAFE_INTEGER): Field<readonly Item[]> {
  const count = between(min, max);
  return {
    write(writer, items) {
      count.write(writer, items.length);
      for (const each of items) item.write(writer, each);
    },
    read(reader, level) {
      const items: Item[] = [];
      for (let left = count.read(reader); left > 0; left--) items.push(item.read(reader, level));
      return items;
    },
    stored: {
      *write(out, items) {
        count.write(out.bytes, items.length);
        for (const each of items) {
          if (out.isFull) yield out.take();
          if (item.stored === undefined) item.write(out.bytes, each);
          else yield* item.stored.write(out, each);
        }
      },
      *read(input) {
        const items: Item[] = [];
        for (let left = count.read(input.bytes); left > 0; left--) {
          if (input.isEmpty) yield;
          items.push(item.stored === undefined ? item.read(input.bytes) : yield* item.stored.read(input));
        }
        return items;
      },
    },
  };
}

/**
 * The uses of a struct after which it gets generated code (see `unrolled`). Most structs are rarely used, and
 * generating code for them would only cost memory.
 */
const USES_BEFORE_UNROLLING = 500;

/**
 * An object with these fields. After `USES_BEFORE_UNROLLING` uses, its `read` and `write` are replaced with faster
 * ones. Call them through the object, because a saved reference keeps the slow version.
 */
export function struct<Named extends Fields>(fields: Named): Field<Values<Named>> {
  const members = Object.entries(fields).map(([key, field]) => ({ key, field }));
  const stored: StoredForm<Values<Named>> = {
    *write(out, value) {
      for (const { key, field } of members) {
        if (field.stored === undefined) field.write(out.bytes, value[key]);
        else yield* field.stored.write(out, value[key]);
      }
    },
    *read(input) {
      const value: Record<string, unknown> = {};
      for (const { key, field } of members) {
        value[key] = field.stored === undefined ? field.read(input.bytes) : yield* field.stored.read(input);
      }
      return value as Values<Named>;
    },
  };
  let uses = 0;
  const countUse = (): void => {
    if (++uses === USES_BEFORE_UNROLLING) Object.assign(format, unrolled(members));
  };
  const format: Field<Values<Named>> = {
    write(writer, value) {
      for (const { key, field } of members) field.write(writer, value[key]);
      countUse();
    },
    read(reader, level) {
      const value: Record<string, unknown> = {};
      for (const { key, field } of members) value[key] = field.read(reader, level);
      countUse();
      return value as Values<Named>;
    },
    stored: members.some(({ field }) => field.stored !== undefined) ? stored : undefined,
  };
  return format;
}

/** Combines three groups of fields into one object, for formats that have a common group in the middle. */
export function joined<A extends object, B extends object, C extends object>(
  first: Field<A>,
  second: Field<B>,
  third: Field<C>,
): Field<A & B & C> {
  const a = storedForm(first);
  const b = storedForm(second);
  const c = storedForm(third);
  return {
    write(writer, value) {
      first.write(writer, value);
      second.write(writer, value);
      third.write(writer, value);
    },
    read: (reader, level) =>
      Object.assign(first.read(reader, level), second.read(reader, level), third.read(reader, level)),
    stored: {
      *write(out, value) {
        yield* a.write(out, value);
        yield* b.write(out, value);
        yield* c.write(out, value);
      },
      *read(input) {
        return Object.assign(yield* a.read(input), yield* b.read(input), yield* c.read(input));
      },
    },
  };
}

/**
 * Adds a member to a released format whose first byte is never 0. A value whose member equals `usual` keeps its
 * released bytes. Any other begins with a 0 and the member. In a snapshot, the value must fit into one block.
 */
export function extended<Base extends object, const Key extends string, Added>(
  base: Field<Base>,
  key: Key,
  added: Field<Added>,
  usual: NoInfer<Added>,
): Field<Base & Readonly<Record<Key, Added>>> {
  return {
    write(writer, value) {
      if (value[key] !== usual) {
        writer.u8(0);
        added.write(writer, value[key]);
      }
      base.write(writer, value);
    },
    read(reader, level) {
      let member = usual;
      if (reader.peek() === 0) {
        reader.skip(1);
        member = added.read(reader, level);
        demand(member !== usual, "a usual value must be left out");
      }
      return Object.assign(base.read(reader, level), { [key]: member } as Record<Key, Added>);
    },
  };
}

/** Adds a rule that the value must follow. In a snapshot, the value must fit into one block. */
export function checked<Value>(field: Field<Value>, holds: (value: Value) => boolean, rule: string): Field<Value> {
  return {
    write(writer, value) {
      assert(holds(value), rule);
      field.write(writer, value);
    },
    read(reader, level) {
      const value = field.read(reader, level);
      demand(holds(value), rule);
      return value;
    },
  };
}

/** A value that is converted to and from the value of `field`. */
export function converted<Value, Plain>(
  field: Field<Plain>,
  convert: { write(value: Value): NoInfer<Plain>; read(plain: NoInfer<Plain>): Value },
): Field<Value> {
  const { stored } = field;
  return {
    write: (writer, value) => field.write(writer, convert.write(value)),
    read: (reader, level) => convert.read(field.read(reader, level)),
    stored: stored && {
      write: (out, value) => stored.write(out, convert.write(value)),
      *read(input) {
        return convert.read(yield* stored.read(input));
      },
    },
  };
}

/** A value that has one format in network messages and another in snapshots. */
export function storedAs<Value>(sent: Field<Value>, stored: Field<Value>): Field<Value> {
  return { write: sent.write, read: sent.read, stored: storedForm(stored) };
}

/** How a snapshot holds the field. */
export function storedForm<Value>(field: Field<Value>): StoredForm<Value> {
  return (
    field.stored ?? {
      *write(out, value) {
        yield* [];
        field.write(out.bytes, value);
      },
      *read(input) {
        yield* [];
        return field.read(input.bytes);
      },
    }
  );
}
