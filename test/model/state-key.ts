/**
 * Fields that do not affect the model's behaviour: eviction order, counters, constants, and values derived from the
 * epoch.
 */
const ignored = new Set([
  ...[
    "previous",
    "next",
    "used",
    "leaving",
    "trackedLines",
    "counts",
    "isUsed",
    "packing",
    "writer",
    "staleMessages",
    "place",
    "options",
    "bounds",
    "bytes",
    "members",
  ],
]);
/** Collections of objects that are serialized elsewhere, so their keys suffice. */
const references = new Set(["busy", "early", "lost", "stalled", "loads", "savings"]);

/** Serializes a state so that nodes with the same future behaviour get the same key. */
export function keyOf(value: unknown): string {
  const parts: string[] = [];
  write(value, parts, []);
  return parts.join("");
}

const known = new WeakMap<object, string>();

/** A 64-bit hash of {@link keyOf}. It is memoized, because successive states share their unchanged parts. */
export function knownKey(part: object, serialize: (value: object) => string = keyOf): string {
  let key = known.get(part);
  if (key === undefined) known.set(part, (key = Bun.hash(serialize(part)).toString(32)));
  return key;
}

/** @param instances the class instances written so far, to which a repetition refers by index */
function write(value: unknown, parts: string[], instances: object[]): void {
  if (typeof value === "string") parts.push('"', value, '"');
  else if (typeof value !== "object" || value === null) parts.push(String(value), ";");
  else if (value instanceof Uint8Array) parts.push("<>");
  else if (Array.isArray(value)) {
    parts.push("[");
    for (const element of value) write(element, parts, instances);
    parts.push("]");
  } else if (value instanceof Map)
    writeSorted(
      [...value].map(([key, element]) => [keyOf(key), element] as const),
      parts,
      instances,
    );
  else if (value instanceof Set)
    writeSorted(
      [...value].map((element) => [keyOf(element), ""] as const),
      parts,
      instances,
    );
  else if (instances.includes(value)) parts.push(`^${instances.indexOf(value)};`);
  else writeFields(value as Record<string, unknown>, parts, instances);
}

function writeFields(value: Record<string, unknown>, parts: string[], instances: object[]): void {
  if (value.constructor !== Object) instances.push(value);
  parts.push("{");
  for (const name in value) {
    const field = value[name];
    if (field === undefined || ignored.has(name)) continue;
    parts.push(name, ":");
    if (references.has(name)) parts.push(namesIn(field as Iterable<unknown>));
    else write(field, parts, instances);
  }
  parts.push("}");
}

function writeSorted(entries: (readonly [string, unknown])[], parts: string[], instances: object[]): void {
  parts.push("(");
  for (const [key, element] of entries.sort(([a], [b]) => (a < b ? -1 : 1))) {
    parts.push(key, "=");
    write(element, parts, instances);
  }
  parts.push(")");
}

function namesIn(things: Iterable<unknown>): string {
  const names = [...things].map((thing) => {
    const [id, element] = Array.isArray(thing) ? thing : ["", thing];
    return `${String(id)}:${String((element as { key?: string }).key)}`;
  });
  return names.sort().join();
}
