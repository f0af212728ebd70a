/* Derives a case from valid samples by a few small changes. */
import type { Prng } from "../../src/core/kernel/prng.ts";
import { bytesOf, jsonOf, textOf } from "./inputs.ts";
import { encoderOf, type Subject } from "./target.ts";

export const MAX_INPUT_BYTES = 128 * 1024;

const EDGES = [0, 1, 2, 7, 8, 16, 20, 28, 31, 32, 48, 52].flatMap((bits) => [2 ** bits - 1, 2 ** bits]);
const NUMBERS = [...EDGES, Number.MAX_SAFE_INTEGER];
const VARINTS = [
  ...NUMBERS.map(encoderOf<number>((writer, value) => writer.varint(value))),
  ...["8000", "ffffffffffffff7f", "ffffffffffffffff01"].map((hex) => Uint8Array.fromHex(hex)),
];
const WORDS = [
  ...`" ' \\ { } [ ] , : = . .. / * # @ ? % %00 %zz - -1 0 1e999 null true \\u0000 \\ud800 __proto__ constructor`.split(
    " ",
  ),
  ...["", " ", "\n", "\r\n", "\t", "\0", "\ufeff", "\u2028", "é", "😀", "65536", "9007199254740993"],
];
const WORD_BYTES = WORDS.map(bytesOf);
const ODD_VALUES: readonly unknown[] = [
  null,
  true,
  false,
  -1,
  0.5,
  1e308,
  [],
  [null],
  [[]],
  {},
  { toString: 1 },
  "\ud800",
  "x".repeat(5_000),
];
const NOTHING = new Uint8Array(0);

export function mutate({ samples, format = "binary" }: Subject, random: Prng): Uint8Array {
  let input = random.pick(samples);
  if (format === "json" && random.chance(0.6)) return jsonOf(mutateValue(JSON.parse(textOf(input)), random));
  do input = mutateBytes(input, random.pick(samples), format === "binary", random);
  while (random.chance(0.4));
  return input.subarray(0, MAX_INPUT_BYTES);
}

function mutateBytes(input: Uint8Array, other: Uint8Array, isBinary: boolean, random: Prng): Uint8Array {
  const at = random.int(input.length + 1);
  const byte = input[at] ?? 0;
  const span = 1 + random.int(random.chance(0.8) ? 4 : 64);
  const from = random.int(other.length + 1);
  const dice = random.int(100);
  if (dice < 15) return spliced(input, at, 1, [byte ^ (1 << random.int(8))]);
  if (dice < 30) return spliced(input, at, 1, [byte + random.pick([-2, -1, 1, 2])]);
  if (dice < 42) return spliced(input, at, 1, [random.int(random.chance(0.5) ? 20 : 256)]);
  if (dice < 70) {
    if (!isBinary) return spliced(input, at, random.int(span + 1), random.pick(WORD_BYTES));
    let end = at;
    while ((input[end] ?? 0) >= 0x80) end++;
    return spliced(input, at, end + 1 - at, random.pick(VARINTS));
  }
  if (dice < 78) return spliced(input, at, span, NOTHING);
  if (dice < 82) return input.slice(0, at);
  if (dice < 92) return spliced(input, at, random.chance(0.5) ? span : 0, other.subarray(from, from + span));
  if (dice < 96) return spliced(input, at, input.length, other.subarray(from));
  // Long runs expose deep recursion and quadratic time.
  const size = span * Math.ceil((random.chance(0.02) ? MAX_INPUT_BYTES / 2 : 1 + random.int(300)) / span);
  return spliced(input, at, 0, Buffer.alloc(size, at < input.length ? input.subarray(at, at + span) : 0));
}

function spliced(input: Uint8Array, at: number, removed: number, added: ArrayLike<number>): Uint8Array {
  const rest = input.subarray(at + removed);
  const output = new Uint8Array(at + added.length + rest.length);
  output.set(input.subarray(0, at));
  output.set(added, at);
  output.set(rest, at + added.length);
  return output;
}

/** Returns a copy of a JSON value with one member replaced, removed or added. */
export function mutateValue(value: unknown, random: Prng): unknown {
  if (typeof value === "string" && random.chance(0.5)) {
    return textOf(mutateBytes(bytesOf(value.slice(0, 1_000)), NOTHING, false, random)).slice(0, 5_000);
  }
  if (typeof value === "number" && random.chance(0.6)) return random.pick([value - 1, value + 1, random.pick(NUMBERS)]);
  const members: [string, unknown][] = typeof value === "object" && value !== null ? Object.entries(value) : [];
  if (members.length === 0 || random.chance(0.1)) return random.pick<unknown>(random.chance(0.7) ? ODD_VALUES : WORDS);
  const at = random.int(members.length);
  const [name, member] = members[at]!;
  const dice = random.int(10);
  if (dice === 0) members.splice(at, 1);
  else if (dice === 1) members.push([random.pick(WORDS), member]);
  else members[at] = [name, mutateValue(member, random)];
  return Array.isArray(value) ? members.map(([, element]) => element) : Object.fromEntries(members);
}
