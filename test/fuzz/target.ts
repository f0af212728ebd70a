/* What the fuzzer needs to know about a decoder, and the oracle that most decoders share. */
import { deepStrictEqual } from "node:assert";
import { ByteWriter, DecodeError } from "../../src/core/kernel/bytes.ts";

export interface Target {
  readonly name: string;
  /** The target's share of a run's cases. Slow targets have small weights. */
  readonly weight: number;
  /** @param directory an empty directory for decoders that read files */
  open(directory: string): Subject | Promise<Subject>;
}

export interface Subject {
  /** Selects the mutations. The default is "binary". */
  readonly format?: "binary" | "text" | "json";
  /** Valid inputs. The fuzzer reports a sample that is refused. */
  readonly samples: readonly Uint8Array[];
  /** Returns whether the decoder accepted the input, and throws on a finding. A replay relies on it keeping no state. */
  run(input: Uint8Array): boolean | Promise<boolean>;
}

type ErrorClass = abstract new (...inputs: never[]) => Error;

interface Codec<Value> {
  readonly values: readonly Value[];
  readonly encode: (value: Value) => Uint8Array;
  readonly decode: (input: Uint8Array) => Value | undefined;
  /** The errors that `decode` declares. The default is `DecodeError`. */
  readonly refusals?: readonly ErrorClass[];
  /** Passes an accepted value to the code that trusts it. */
  readonly use?: (value: Value) => unknown;
}

/** An accepted value must survive encoding and decoding. The bytes may differ, since a varint has several forms. */
export function roundTrip<Value>({ values, encode, decode, refusals = [DecodeError], use }: Codec<Value>): Subject {
  return {
    samples: values.map((value) => encode(value)),
    run(input) {
      const value = unlessRefused(refusals, () => decode(input));
      if (value === undefined) return false;
      assertSame(decode(encode(value)), value, "the value changed in a round trip");
      use?.(value);
      return true;
    },
  };
}

/** Returns undefined if `decode` throws one of its declared errors. */
export function unlessRefused<Value>(refusals: readonly ErrorClass[], decode: () => Value): Value | undefined {
  try {
    return decode();
  } catch (error) {
    if (refusals.some((refusal) => error instanceof refusal)) return undefined;
    throw error;
  }
}

export function assertSame(actual: unknown, expected: unknown, claim: string): void {
  if (Bun.deepEquals(actual, expected)) return;
  try {
    deepStrictEqual(actual, expected);
  } catch (difference) {
    throw new Error(`${claim}\n${String(difference).slice(0, 1_000)}`);
  }
}

const scratch = new ByteWriter();

export function encoderOf<Value>(write: (writer: ByteWriter, value: Value) => unknown): (value: Value) => Uint8Array {
  return (value) => {
    scratch.reset();
    write(scratch, value);
    return scratch.copy();
  };
}
