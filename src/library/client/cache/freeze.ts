import { warnOnce } from "../warnings.ts";

/** The estimated memory of an object or array, and of each of its members, without the characters of strings. */
const OBJECT_BYTES = 64;
const MEMBER_BYTES = 32;

/**
 * Freezes a value with everything in it. A custom `parse` can return objects that `Object.freeze` does not protect,
 * such as a Date or a Map. Then no part of the value is frozen.
 *
 * @param isJson the value comes from `JSON.parse`, so it has only plain data and no cycle
 * @returns the estimated memory of its objects in bytes, or undefined if it cannot be frozen
 */
export function freezeDeeply(value: unknown, isJson: boolean): number | undefined {
  // Iterating a Set also visits the objects added during the loop, and each only once, so cycles are harmless.
  const objects = new Set<object>(isReference(value) ? [value] : []);
  let bytes = 0;
  for (const object of objects) {
    const members: unknown[] | undefined = isJson ? Object.values(object) : plainMembers(object);
    if (members === undefined) {
      warnOnce("nearCache.freeze skips a value from `parse` that is not plain data, and parses it for each read.");
      return undefined;
    }
    bytes += OBJECT_BYTES + MEMBER_BYTES * members.length;
    for (const member of members) if (isReference(member)) objects.add(member);
  }
  for (const object of objects) Object.freeze(object);
  return bytes;
}

function isReference(value: unknown): value is object {
  return (typeof value === "object" && value !== null) || typeof value === "function";
}

/** Returns undefined for an instance of a class, and for an object with a getter or setter. */
function plainMembers(object: object): unknown[] | undefined {
  const prototype: unknown = Object.getPrototypeOf(object);
  if (prototype !== null && prototype !== Object.prototype && prototype !== Array.prototype) return undefined;
  const members = Reflect.ownKeys(object).map((name) => Object.getOwnPropertyDescriptor(object, name) ?? {});
  return members.every((member) => "value" in member) ? members.map(({ value }): unknown => value) : undefined;
}
