import { limits } from "../kernel/limits.ts";
import { type Field, oneOf, text } from "../machine/fields.ts";
import { union, variant } from "../machine/variants.ts";
import type { Holder, LockMode, Principal, ShownMode } from "./types.ts";

// The fields that the commands and results of locks share.

/** A session id, once-id, owner or node. The limit leaves room for the prefix of a grant's `principalId`. */
export const id: Field<string> = text(0, limits.maxNameBytes + 16);

export const mode: Field<LockMode> = oneOf(["shared", "exclusive"]);
export const shownMode: Field<ShownMode> = oneOf(["shared", "exclusive", "semaphore"]);

const tag = "kind";
const principals = [
  variant({ tag, type: "session", code: 0, fields: { id } }),
  variant({ tag, type: "owner", code: 1, fields: { name: id } }),
  variant({ tag, type: "once", code: 2, fields: { id, node: id } }),
];

export const principal: Field<Principal> = union(principals, tag);

export const holder: Field<Holder> = union(
  [
    ...principals,
    variant({ tag, type: "anonymous", code: 3, fields: { node: id } }),
    variant({ tag, type: "onceId", code: 4, fields: { id } }),
  ],
  tag,
);
