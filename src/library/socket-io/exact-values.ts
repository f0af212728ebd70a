/*
 * JSON turns a date into a string, and `Infinity` and `NaN` into null. Socket.IO's Redis streams adapter keeps them in
 * sessions, requests and responses. So a note lists them in a tree beside its JSON, where older servers ignore them.
 */
import { types } from "node:util";

/** Has the shape of the note. A leaf is a date in ms, null for an invalid date, or a number as text. */
export interface ExactValues {
  [name: string]: ExactValues | number | string | null;
}

interface Level {
  readonly holder: unknown;
  readonly name: string;
  tree: ExactValues | undefined;
}

export class ExactValueCollector {
  /** The objects that `JSON.stringify` is inside of, the outermost first. */
  private readonly levels: Level[] = [];

  get tree(): ExactValues | undefined {
    return this.levels[0]?.tree;
  }

  /** The nesting at the last visited member. */
  get depth(): number {
    return this.levels.length;
  }

  /** Call this from a replacer of `JSON.stringify`. @param value what the replacer returns */
  visit(holder: Record<string, unknown>, name: string, value: unknown): void {
    const { levels } = this;
    while (levels.length > 0 && levels.at(-1)?.holder !== holder) levels.pop();
    const given = holder[name];
    if (given !== value && types.isDate(given)) this.add(name, given.getTime());
    else if (typeof value === "number" && !Number.isFinite(value)) this.add(name, String(value));
    if (typeof value === "object" && value !== null) levels.push({ holder: value, name, tree: undefined });
  }

  private add(name: string, leaf: ExactValues[string]): void {
    for (let depth = this.levels.length - 1; depth >= 0; depth--) {
      const level = this.levels[depth] as Level;
      const isLinked = level.tree !== undefined;
      // Without a prototype, `__proto__` is a name like any other.
      level.tree ??= Object.create(null) as ExactValues;
      level.tree[name] = leaf;
      if (isLinked) return;
      [name, leaf] = [level.name, level.tree];
    }
  }
}

/** Puts the values back into the parsed JSON. */
export function restoreExactValues(parsed: object, tree: ExactValues): void {
  const holder = parsed as Record<string, unknown>;
  for (const [name, leaf] of Object.entries(tree)) {
    if (!Object.hasOwn(holder, name)) continue;
    if (typeof leaf === "string") holder[name] = Number(leaf);
    else if (typeof leaf === "number" || leaf === null) holder[name] = new Date(leaf ?? NaN);
    else restoreExactValues(holder[name] as object, leaf);
  }
}
