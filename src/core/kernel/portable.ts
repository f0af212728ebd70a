/**
 * Built-ins that Node 20 lacks, for code that ships in the library. Polyfills would hide the gaps from the user's own
 * tests. Each function can go when the oldest supported Node has its built-in.
 */

/** `bytes?.toHex()`, from Node 25. */
export function toHex(bytes: Uint8Array): string;
export function toHex(bytes: Uint8Array | undefined): string | undefined;
export function toHex(bytes: (Uint8Array & { toHex?(): string }) | undefined): string | undefined {
  return bytes?.toHex?.() ?? bytes?.reduce((text, byte) => text + byte.toString(16).padStart(2, "0"), "");
}

/** `Uint8Array.fromHex`, from Node 25. @throws {SyntaxError} unless the text consists of pairs of hexadecimal digits */
export function fromHex(text: string): Uint8Array {
  const bytes = (Uint8Array as { fromHex?(text: string): Uint8Array }).fromHex?.(text);
  if (bytes !== undefined) return bytes;
  if (text.length % 2 !== 0 || /[^\da-f]/i.test(text)) throw new SyntaxError("The text is not hexadecimal.");
  return new Uint8Array(text.length / 2).map((_, at) => parseInt(text.slice(2 * at, 2 * at + 2), 16));
}

/** `Map.groupBy`, from Node 21. */
export function groupBy<Key, Item>(items: Iterable<Item>, keyOf: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}
