import { demand } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import type { Steps } from "../../kernel/steps.ts";
import { ROLES } from "../roles.ts";
import { type BlockReader, type BlockWriter, type Pieces, readList, writeList } from "../../kernel/snapshot-blocks.ts";
import { checked, type Field, list, oneOf, positive, struct, text, upTo, varint } from "../../machine/fields.ts";
import { union, variant } from "../../machine/variants.ts";
import type { AccessChange, AccessTable, AccessToken } from "./table.ts";
import { introduced } from "../../migrate/introduced.ts";

/** The last instant that a `Date` can show. */
export const MAX_TIME_MS = 8.64e15;

const id = text(12, 12);
export const wallMs = upTo(MAX_TIME_MS);

const token: Field<AccessToken> = struct({
  id,
  hash: text(64, 64),
  label: text(1, limits.maxTokenLabelBytes),
  role: oneOf(ROLES),
  allow: list(text(1, limits.maxGrantBytes), 0, limits.maxTokenGrants),
  rate: varint,
  createdAtMs: wallMs,
  expiresAtMs: wallMs,
});

export const { write: writeAccessToken, read: readAccessToken } = token;

const tag = "kind";

/**
 * Earlier releases cannot decode the role `backup`, so the variants that they know must refuse a token with that role
 * (rule R7).
 */
const rankedToken = checked(token, ({ role }) => role !== "backup", "a backup token has a code of its own");

export const accessChange: Field<AccessChange> = union(
  [
    variant({
      tag,
      type: "create",
      code: 4,
      since: introduced.fullBackups,
      fields: { token },
      when: (change) => change.token.role === "backup",
    }),
    variant({ tag, type: "create", code: 0, fields: { token: rankedToken } }),
    variant({ tag, type: "adopt", code: 1, fields: { token: rankedToken } }),
    variant({ tag, type: "revoke", code: 2, fields: { id } }),
    variant({ tag, type: "confirm", code: 3, fields: { revision: varint } }),
  ],
  tag,
);

export function* writeAccessTable(out: BlockWriter, table: AccessTable): Pieces {
  out.bytes.varint(table.revision);
  wallMs.write(out.bytes, table.voidedAtMs ?? 0);
  yield* writeList(out, table.tokens, writeAccessToken);
  yield* writeList(out, table.adopted, id.write);
  yield* writeList(out, table.confirmed, (bytes, [node, revision]) => {
    bytes.string(node);
    bytes.varint(revision);
  });
}

export function* readAccessTable(input: BlockReader): Steps<AccessTable> {
  const revision = positive.read(input.bytes);
  const voidedAtMs = wallMs.read(input.bytes);
  const tokens = yield* readList(input, readAccessToken);
  demand(new Set(tokens.map((each) => each.id)).size === tokens.length, "duplicate access token");
  const adopted = yield* readList(input, id.read);
  const confirmed = yield* readList(input, (bytes) => [bytes.string(), upTo(revision).read(bytes)] as const);
  return { revision, tokens, adopted, confirmed, ...(voidedAtMs > 0 && { voidedAtMs }) };
}
