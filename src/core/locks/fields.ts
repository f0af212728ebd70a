import { demand } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import { type Field, oneOf, text } from "../machine/fields.ts";
import type { Holder, LockMode, Principal, ShownMode } from "./types.ts";

// The fields that the commands and results of locks share.

/** A session id, once-id, owner or node. The limit leaves room for the prefix of a grant's `principalId`. */
export const id: Field<string> = text(0, limits.maxNameBytes + 16);

export const mode: Field<LockMode> = oneOf(["shared", "exclusive"]);
export const shownMode: Field<ShownMode> = oneOf(["shared", "exclusive", "semaphore"]);

/** The log stores a kind as its index in this list, so add new kinds only at the end. */
const holderKind: Field<Holder["kind"]> = oneOf(["session", "owner", "once", "anonymous", "onceId"]);

/** This codec avoids the generic `union` for speed, because nearly every command contains a holder. */
export const holder: Field<Holder> = {
  write(writer, value) {
    holderKind.write(writer, value.kind);
    if (value.kind === "owner") return id.write(writer, value.name);
    if (value.kind !== "anonymous") id.write(writer, value.id);
    if (value.kind === "once" || value.kind === "anonymous") id.write(writer, value.node);
  },
  read(reader) {
    const kind = holderKind.read(reader);
    if (kind === "owner") return { kind, name: id.read(reader) };
    if (kind === "anonymous") return { kind, node: id.read(reader) };
    return kind === "once" ? { kind, id: id.read(reader), node: id.read(reader) } : { kind, id: id.read(reader) };
  },
};

export const principal: Field<Principal> = {
  write: holder.write,
  read(reader) {
    const value = holder.read(reader);
    demand(value.kind !== "anonymous" && value.kind !== "onceId", "not a principal");
    return value;
  },
};
