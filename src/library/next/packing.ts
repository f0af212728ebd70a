/** Writes the entries of Next.js as JSON. They hold Buffers, Maps and infinite numbers, which JSON would lose. */

/** Every array in the JSON is one of these tagged pairs, so no array of the application can be mistaken for one. */
type Wrapped =
  | readonly ["bytes", string]
  | readonly ["number", string]
  | readonly ["list", readonly unknown[]]
  | readonly ["map", readonly (readonly [string, unknown])[]];

export function pack(value: unknown): string {
  return JSON.stringify(wrap(value));
}

export function unpack(text: string): unknown {
  return unwrap(JSON.parse(text));
}

function wrap(value: unknown): unknown {
  if (typeof value === "number" && !Number.isFinite(value)) return ["number", String(value)];
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Uint8Array) {
    return ["bytes", value.toBase64()];
  }
  if (Array.isArray(value)) return ["list", value.map(wrap)];
  if (value instanceof Map) return ["map", Array.from(value, ([key, each]) => [key, wrap(each)])];
  // The props of the Pages Router may hold a Date, which Next.js's own cache stores as JSON too.
  if ("toJSON" in value && typeof value.toJSON === "function") return wrap(value.toJSON());
  return mapMembers(value, wrap);
}

function unwrap(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (!Array.isArray(value)) return mapMembers(value, unwrap);
  const [type, content] = value as unknown as Wrapped;
  if (type === "bytes") return Buffer.from(content, "base64");
  if (type === "number") return Number(content);
  return type === "list" ? content.map(unwrap) : new Map(content.map(([key, each]) => [key, unwrap(each)]));
}

function mapMembers(object: object, convert: (value: unknown) => unknown): object {
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, convert(value)]));
}
