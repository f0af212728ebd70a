import { assert } from "../kernel/assert.ts";
import { ByteReader, ByteWriter, demand } from "../kernel/bytes.ts";
import { checked, constant, type Field, type Fields, storedForm, struct, type Values } from "./fields.ts";

/** One case of a union: a command, a result, or a kind of nested value. */
export interface Variant<Value extends object = object> {
  readonly type: string;
  /** The first byte of the encoding. A released code never changes. */
  readonly code: number;
  /** The feature level that introduces the variant. */
  readonly since: number;
  /** The fields after the code. */
  readonly body: Field<Value>;
  when?(this: void, value: Value): boolean;
}

export type VariantValue<V> = V extends { readonly body: Field<infer Value> } ? Value : never;

export type Tagged<Type extends string, Named extends Fields, Tag extends string = "type"> = Flat<
  Readonly<Record<Tag, Type>> & Values<Named>
>;
type Flat<Value> = { [Key in keyof Value]: Value[Key] } & {};

export interface VariantOptions<Type extends string, Named extends Fields, Tag extends string = "type"> {
  readonly type: Type;
  /** The name of the property that holds `type`, if that name is not "type". */
  readonly tag?: Tag;
  readonly code: number;
  /** The feature level that introduces the variant. Omitted if every level has it. */
  readonly since?: number;
  readonly fields: Named;
  /** A validation across fields, and the error message if it fails. */
  readonly check?: readonly [holds: (value: Values<Named>) => boolean, rule: string];
  /**
   * For a type with several codes: whether this variant can encode the value. The first such variant in the union is
   * used.
   */
  readonly when?: (value: Values<Named>) => boolean;
}

export function variant<const Type extends string, Named extends Fields, const Tag extends string = "type">(
  options: VariantOptions<Type, Named, Tag>,
): Variant<Tagged<Type, Named, NoInfer<Tag>>> {
  const { type, tag = "type", code, since = 0, fields, check, when } = options;
  const plain = struct({ [tag]: constant(type), ...fields }) as Field<Values<Named>>;
  const body = check === undefined ? plain : checked(plain, ...check);
  return { type, code, since, body, when } as unknown as Variant<Tagged<Type, Named, Tag>>;
}

export interface Union<V extends Variant> extends Field<VariantValue<V>> {
  /** The variant that writes the value. */
  variantOf(this: void, value: VariantValue<V>): V;
}

/** The code of the value's variant, then its fields. */
export function union<V extends Variant>(variants: readonly V[], tag = "type"): Union<V> {
  const byType = Map.groupBy(variants, ({ type }) => type as unknown);
  const byCode: (V | undefined)[] = [];
  for (const each of variants) {
    assert(byCode[each.code] === undefined, `the code of ${each.type} is taken`);
    byCode[each.code] = each;
  }

  function variantOf(value: VariantValue<V>): V {
    const type = (value as Record<string, unknown>)[tag];
    const candidates = byType.get(type) ?? [];
    for (let at = 0; at < candidates.length; at++) {
      const each = candidates[at] as V;
      if (each.when?.(value as object) ?? true) return each;
    }
    return assert(false, "the value has no code") as never;
  }
  function writeCode(writer: ByteWriter, value: VariantValue<V>): Field<VariantValue<V>> {
    const { code, body } = variantOf(value);
    writer.u8(code);
    return body as Field<VariantValue<V>>;
  }
  function readCode(reader: ByteReader, level = Infinity): Field<VariantValue<V>> {
    const found = byCode[reader.u8()];
    demand(found !== undefined && found.since <= level, "unknown type code");
    return found.body as Field<VariantValue<V>>;
  }

  return {
    variantOf,
    write: (writer, value) => writeCode(writer, value).write(writer, value),
    read: (reader, level) => readCode(reader, level).read(reader, level),
    stored: {
      write: (out, value) => storedForm(writeCode(out.bytes, value)).write(out, value),
      read: (input) => storedForm(readCode(input.bytes)).read(input),
    },
  };
}

export function encode<Value>(field: Field<Value>, value: NoInfer<Value>): Uint8Array {
  const writer = new ByteWriter(64);
  field.write(writer, value);
  return writer.copy();
}

/** @throws {DecodeError} for anything that {@link encode} does not write */
export function decode<Value>(field: Field<Value>, bytes: Uint8Array): Value {
  const reader = new ByteReader(bytes);
  const value = field.read(reader);
  reader.finish();
  return value;
}
