import { assert } from "../../kernel/assert.ts";
import { Hash } from "../../kernel/hash.ts";
import { changes } from "../../locks/transitions.ts";
import { commandsOf } from "../../machine/commands.ts";
import { varint } from "../../machine/fields.ts";
import { limitReached, type Refusal } from "../../machine/types.ts";
import { variant, type VariantValue } from "../../machine/variants.ts";
import type { ControlContext, ControlState } from "../state.ts";
import { accessChange } from "./codec.ts";
import { accessAfter, type AccessChange, type AccessTable } from "./table.ts";
import { introduced } from "../../migrate/introduced.ts";

/** `revision` is that of the access table, or 0 if the command changed nothing. */
export const accessChanged = variant({ type: "accessChanged", code: 14, fields: { revision: varint } });
export type AccessResult = VariantValue<typeof accessChanged>;

export const accessCommand = commandsOf<ControlContext>()({
  type: "access",
  code: 12,
  since: introduced.accessTokens,
  levelOf: ({ change }) => (change.kind === "create" && change.token.role === "backup" ? introduced.fullBackups : 0),
  keyed: false,
  reserved: true,
  fields: { change: accessChange },
  result: accessChanged,
  execute: (state, { change }, operation) => changeAccess(state, change, operation.ingress),
});
export type AccessCommand = VariantValue<typeof accessCommand>;

function changeAccess(state: ControlState, change: AccessChange, ingressId: number): AccessResult | Refusal {
  const ingress = state.ingresses.find(ingressId);
  assert(ingress !== undefined, "an executing operation has a registered ingress");
  const table = accessAfter(state.access, change, ingress.node);
  if (typeof table === "string") return limitReached(table);
  if (table === state.access) return { type: "accessChanged", revision: 0 };
  installAccess(state, table, change);
  return { type: "accessChanged", revision: table.revision };
}

export function installAccess(state: ControlState, table: AccessTable, change: AccessChange): void {
  state.access = table;
  state.transitions.note(changes.access, table.revision, table.tokens.length, new Hash().value(change).finish());
}
