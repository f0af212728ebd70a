import { type Command, commandsOf, commandTable } from "../machine/commands.ts";
import { varint } from "../machine/fields.ts";
import { type CommonCommand, type Envelope, isReserved } from "../machine/types.ts";
import type { VariantValue } from "../machine/variants.ts";
import { nodeId } from "../queue/fields.ts";
import { done, type ShardRefusal } from "../tenant/results.ts";
import type { TenantContext } from "../tenant/tenant.ts";
import { numbered, type NumberedCommand } from "./request-ids.ts";
import type { ShardResult } from "./results.ts";
import type { ShardState } from "./state.ts";
import { ownersOf, tenants, type TenantValue } from "./tenants.ts";
import { introduced } from "../migrate/introduced.ts";

/** The declaration of a command of any tenant, for the code that submits it. */
export interface Declared<Value extends object, Result> extends Omit<Executable<Value>, "execute"> {
  readonly execute: (state: never, command: Value, operation: never) => Result | ShardRefusal | undefined;
}

/** The leader sends it after an outage, in which lease time has stood still. */
export const setClock = commandsOf<TenantContext<ShardState>>()({
  type: "setClock",
  code: 42,
  since: introduced.history,
  keyed: false,
  fields: { wallMs: varint },
  result: done,
  execute(state, { wallMs }) {
    for (const tenant of tenants) tenant.clockSet?.(state, wallMs);
    return { type: "done" };
  },
});

/** A command without a request id. */
export type PlainCommand = TenantValue<"commands"> | VariantValue<typeof setClock>;
/** The commands that this subsystem executes. */
export type OwnShardCommand = PlainCommand | NumberedCommand;
export type ShardCommand = CommonCommand | OwnShardCommand;
export type ShardEnvelope = Envelope<ShardCommand>;
export type Executable<Value extends object> = Command<TenantContext<ShardState>, Value, ShardResult>;

/** Codes up to 58 are taken, 63 to 65, and 80 to 83. A duplicate code throws at startup. */
const plain = [setClock, ...tenants.flatMap(({ commands }) => commands)] as Executable<PlainCommand>[];
const owners = ownersOf("commands");

export const shardCommands = commandTable<TenantContext<ShardState>, OwnShardCommand, ShardResult>(
  [...plain, numbered(plain)],
  { registerIngress: 0, cancel: 5, node: nodeId },
);

export const { encode: encodeCommand, decode: decodeCommand, fingerprint } = shardCommands;

/**
 * Whether the command may use reserved capacity (rule R9). The machine calls this while it applies entries, so changing
 * the result for a released command needs a new feature level.
 */
export function usesReserve(command: ShardCommand): boolean {
  const inner = command.type === "numbered" ? command.command : command;
  return owners.get(inner.type)?.usesReserve?.(inner) ?? isReserved(shardCommands.traits, inner);
}
