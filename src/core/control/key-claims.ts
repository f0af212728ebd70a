/**
 * Records which data directory ran first with each ledger key, so that no other directory signs with that key (rule
 * P5).
 */
import { readDigest, writeDigest } from "../kernel/digest.ts";
import { hashText } from "../kernel/hash-table.ts";
import { limits } from "../kernel/limits.ts";
import { changes } from "../locks/transitions.ts";
import { commandsOf } from "../machine/commands.ts";
import { type Field, list, positive, struct, type Values } from "../machine/fields.ts";
import { variant, type VariantValue } from "../machine/variants.ts";
import type { ControlContext } from "./state.ts";
import { introduced } from "../migrate/introduced.ts";

/** `key` is a public key in hexadecimal, and `incarnation` identifies a data directory (rule M1). */
const claim = { key: { write: writeDigest, read: readDigest }, incarnation: positive };
export type KeyClaim = Values<typeof claim>;

export const keyClaims: Field<readonly KeyClaim[]> = list(struct(claim), 0, limits.maxClaimedKeys);

/** Names the data directory that claimed the key first, which may not be the one that sent this command. */
export const keyClaimed = variant({ type: "keyClaimed", code: 16, fields: { incarnation: positive } });
export type KeyClaimResult = VariantValue<typeof keyClaimed>;

export const claimKeyCommand = commandsOf<ControlContext>()({
  type: "claimLedgerKey",
  code: 14,
  since: introduced.keyClaims,
  keyed: false,
  reserved: true,
  fields: claim,
  result: keyClaimed,
  execute(state, { key, incarnation }) {
    const first = state.keyClaims.find((earlier) => earlier.key === key);
    if (first !== undefined) return { type: "keyClaimed", incarnation: first.incarnation };
    // Only the keys in a genesis file are claimed, so the oldest claims belong to ledgers that have ended, and can be
    // dropped.
    state.keyClaims = [...state.keyClaims, { key, incarnation }].slice(-limits.maxClaimedKeys);
    state.transitions.note(changes.ledgerKey, hashText(key), incarnation);
    return { type: "keyClaimed", incarnation };
  },
});
export type KeyClaimCommand = VariantValue<typeof claimKeyCommand>;
