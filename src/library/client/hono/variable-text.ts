import { limits } from "../api/limits.ts";
import { isIdentityVariable, isTracing } from "./names.ts";

interface Field {
  readonly path: string;
  readonly value: unknown;
  /** It is, or is inside, something that is named like a user. */
  readonly isIdentity: boolean;
}

/** The name of a field that tells one user from another. */
const ID_FIELD = /^(_?id|uid|sub|name|e?mail|(user|account|session)_?(id|name))$/i;

/**
 * Returns a text that differs if a context variable holds other data. An object with methods is usually a service, such
 * as a database client, whose state changes without affecting a response. So only its identifying fields and its
 * texts count, unless it is named like a user.
 */
export function variableText(name: string, root: unknown): string {
  const isUser = isIdentityVariable(name);
  const fields: Field[] = [{ path: "", value: root, isIdentity: isUser }];
  const data: string[] = [];
  let showsId = false;
  let mayHideId = isUser && !isTransparent(root);
  // The loop also visits the fields that it appends. It goes breadth first, so the limit cuts off the deepest ones.
  for (const { path, value, isIdentity } of fields) {
    if (typeof value === "function" || value === undefined) continue;
    if (typeof value !== "object" || value === null || value instanceof URL) {
      data.push(path, String(value as string));
      showsId ||= path === "" || (value !== null && ID_FIELD.test(path.slice(path.lastIndexOf(".") + 1)));
      continue;
    }
    // In other variables, a field `user` with methods is usually a table of a database client.
    mayHideId ||= isUser ? !isTransparent(value) : isIdentity && value instanceof Promise;
    const members = Array.from(membersOf(value).take(limits.maxComparedFields - fields.length));
    const isService = !isIdentity && !(isData(value) && members.every(([, each]) => typeof each !== "function"));
    for (const [key, each] of members) {
      const isNamed = isIdentityVariable(key) && (!isService || typeof each !== "object" || isData(each));
      if (isTracing(key) || (isService && !isNamed && typeof each !== "string" && !/^_?id$/.test(key))) continue;
      fields.push({ path: `${path}.${key}`, value: each, isIdentity: isIdentity || isNamed });
    }
  }
  // A user that may hide who it is, such as a promise or an object with getters or private fields, equals no other.
  return mayHideId && !showsId ? crypto.randomUUID() : JSON.stringify(data);
}

function isData(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return isCollection(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

function isTransparent(value: unknown): boolean {
  if (!isData(value)) return false;
  const members = Object.values(Object.getOwnPropertyDescriptors(value));
  return members.every((member) => "value" in member && typeof member.value !== "function");
}

function isCollection(value: object): value is unknown[] | Map<unknown, unknown> | Set<unknown> {
  return Array.isArray(value) || value instanceof Map || value instanceof Set;
}

/** It calls no getter, because a service may connect in one. */
function membersOf(value: object): IteratorObject<readonly [string, unknown]> {
  if (isCollection(value)) return Iterator.from<unknown>(value).map((each, at) => [String(at), each]);
  return Iterator.from(Object.keys(value)).map((key) => [key, Object.getOwnPropertyDescriptor(value, key)?.value]);
}
