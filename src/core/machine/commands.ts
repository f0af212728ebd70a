import { FEATURE_LEVEL } from "../kernel/feature-level.ts";
import { Hash } from "../kernel/hash.ts";
import { decodeEnvelope, encodeEnvelope } from "./codec.ts";
import { type Field, type Fields, positive } from "./fields.ts";
import type { CommandTraits, CommonCommand, Envelope } from "./types.ts";
import { type Tagged, union, type Variant, variant, type VariantOptions, type VariantValue } from "./variants.ts";

/** What the commands of one subsystem execute on. */
export interface CommandContext {
  state: object;
  operation: object;
  /** What any command may return besides its declared result, such as a refusal. */
  result: object;
}

/** A declared command: its format in the log, how it is admitted, and how it executes. */
export interface Command<
  Context extends CommandContext,
  Value extends object = object,
  Result = object,
> extends Variant<Value> {
  readonly keyed: boolean;
  readonly reserved: boolean;
  readonly results: readonly Variant[];
  /** The feature level that a group needs to decode the command. */
  levelOf(this: void, command: Value): number;
  fingerprint(this: void, command: Value): number;
  execute(
    this: void,
    state: Context["state"],
    command: Value,
    operation: Context["operation"],
  ): Result | Context["result"] | undefined;
}

export interface CommandOptions<
  Context extends CommandContext,
  Type extends string,
  Named extends Fields,
  Result,
> extends VariantOptions<Type, Named> {
  /** Whether an idempotency key applies. If not, a key in the envelope is ignored. */
  readonly keyed: boolean;
  /** Set if the command releases or renews something, and so may use the last tenth of each limit (rule R9). */
  readonly reserved?: boolean;
  /** Set if some values of the command's fields need a later feature level than `since`. */
  readonly levelOf?: (command: Tagged<Type, Named>) => number;
  /** The type of the result if the command succeeds. */
  readonly result?: Result | readonly Result[];
  /**
   * Hashes the fields that identify a request. Set it if some fields can differ in a retry. By default, all fields are
   * hashed.
   */
  readonly fingerprint?: (hash: Hash, command: Tagged<Type, Named>) => Hash;
  /** Must be deterministic. @returns the result, or undefined after suspending the operation */
  readonly execute: (
    state: Context["state"],
    command: Tagged<Type, Named>,
    operation: Context["operation"],
  ) => NoInfer<VariantValue<Result>> | Context["result"] | undefined;
}

/**
 * Returns the function that declares a subsystem's commands.
 *
 * @example
 * const command = commandsOf<{ state: QueueState; operation: QueueOperation; result: ShardRefusal }>();
 * const pause = command({ type: "pause", code: 7, keyed: true, fields: { paused: flag }, result: done, execute });
 */
export function commandsOf<Context extends CommandContext>() {
  return <const Type extends string, Named extends Fields, Result extends Variant = never>(
    options: CommandOptions<Context, Type, Named, Result>,
  ): Command<Context, Tagged<Type, Named>, VariantValue<Result>> => {
    const { type, since = 0, levelOf, keyed, reserved = false, result = [], fingerprint = hashAll, execute } = options;
    return {
      ...variant(options),
      keyed,
      reserved,
      results: [result].flat() as readonly Variant[],
      levelOf: (command) => Math.max(since, levelOf?.(command) ?? 0),
      fingerprint: (command) => fingerprint(new Hash().text(type), command).finish(),
      execute,
    };
  };
}

function hashAll(hash: Hash, command: object): Hash {
  return hash.value(command);
}

/**
 * How a subsystem encodes the two commands that `ReplicatedMachine` executes itself: their type codes, and the format
 * of the node id.
 */
interface CommonFormat {
  readonly registerIngress: number;
  readonly cancel: number;
  readonly node: Field<string>;
}

/** The codec, fingerprint and dispatch that are derived from a subsystem's command declarations. */
export interface CommandTable<Context extends CommandContext, Own extends { readonly type: string }, Result> {
  readonly traits: CommandTraits<Own>;
  /** @throws {InvariantError} if {@link decode} would reject the command, so that it never reaches the log */
  encode(this: void, envelope: Envelope<Own | CommonCommand>): Uint8Array;
  /**
   * @param level the group's feature level. Newer commands are rejected, as the release of that level did (rule R7)
   * @throws {DecodeError} for anything that {@link encode} does not write
   */
  decode(this: void, bytes: Uint8Array, level?: number): Envelope<Own | CommonCommand>;
  /** A hash that is equal for a request and its retries. */
  fingerprint(this: void, command: Own): number;
  execute(
    this: void,
    state: Context["state"],
    operation: Context["operation"],
    command: Own,
  ): Result | Context["result"] | undefined;
}

/** @typeParam Own the union of the declared commands: `VariantValue<(typeof commands)[number]>` */
export function commandTable<Context extends CommandContext, Own extends { readonly type: string }, Result>(
  commands: readonly Command<Context, object, NoInfer<Result>>[],
  { registerIngress, cancel, node }: CommonFormat,
): CommandTable<Context, Own, Result> {
  const all: Field<object> = union<Variant>([
    variant({ type: "registerIngress", code: registerIngress, fields: { node } }),
    variant({ type: "cancel", code: cancel, fields: { ingress: positive, sequence: positive } }),
    ...commands,
  ]);
  const { variantOf } = union<Command<Context, object, Result>>(commands);
  const traits = Object.fromEntries(commands.map(({ type, keyed, reserved }) => [type, { keyed, reserved }]));
  return {
    traits: traits as CommandTraits<Own>,
    encode: (envelope) => encodeEnvelope(envelope, all.write),
    decode: (bytes, level = FEATURE_LEVEL) =>
      decodeEnvelope(bytes, (reader) => all.read(reader, level) as Own | CommonCommand),
    fingerprint: (command) => variantOf(command).fingerprint(command),
    execute: (state, operation, command) => variantOf(command).execute(state, command, operation),
  };
}
