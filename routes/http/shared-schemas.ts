export type Schema = Readonly<Record<string, unknown>> & {
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
};

/** Moves the objects and enumerations that occur more than once into the components of an OpenAPI document. */
export class SharedSchemas {
  /** The shared schemas, by their name under `#/components/schemas/`. */
  readonly components: Record<string, Schema> = {};
  /** Both maps are keyed by a schema's JSON text. */
  private readonly counts = new Map<string, number>();
  private readonly names = new Map<string, string>();

  /** @param all every schema that will be passed to {@link share} */
  constructor(all: readonly Schema[]) {
    for (const schema of all) this.count(schema);
  }

  /**
   * Replaces the repeated parts of a schema with references. Each is named after the field in which it first occurs.
   *
   * @param operation the name of the schema's operation, which tells equal field names apart
   */
  share(schema: Schema, operation: string, field: string = `${operation} reply`): Schema {
    const text = JSON.stringify(schema);
    const inner = (): Schema => mapParts(schema, (part, name = `${field} item`) => this.share(part, operation, name));
    const isWorthIt = schema.properties !== undefined || schema["enum"] !== undefined;
    if (!isWorthIt || this.counts.get(text) === 1) return inner();
    if (!this.names.has(text)) {
      const name = this.freeName(field, operation);
      this.names.set(text, name);
      this.components[name] = inner();
    }
    return { $ref: `#/components/schemas/${this.names.get(text)}` };
  }

  /** The parts of a repeated schema count once, because the document will hold them once. */
  private count(schema: Schema): Schema {
    const text = JSON.stringify(schema);
    const count = (this.counts.get(text) ?? 0) + 1;
    this.counts.set(text, count);
    const isShared = count > 1 && schema.properties !== undefined;
    return isShared ? schema : mapParts(schema, (part) => this.count(part));
  }

  private freeName(field: string, operation: string): string {
    const taken = new Set(["Error", ...this.names.values()]);
    let name = pascalCase(field);
    if (taken.has(name)) name = pascalCase(`${operation} ${field}`);
    for (let number = 2; taken.has(name); number++) name = pascalCase(`${operation} ${field} ${number}`);
    return name;
  }
}

/** Copies a schema, with each schema directly inside it changed. */
function mapParts(schema: Schema, change: (part: Schema, field?: string) => Schema): Schema {
  const changed = Object.entries(schema).map(([keyword, value]) => {
    if (keyword === "anyOf" || keyword === "oneOf") return [keyword, (value as Schema[]).map((part) => change(part))];
    const holdsSchema = (keyword === "items" || keyword === "additionalProperties") && typeof value === "object";
    if (holdsSchema) return [keyword, change(value as Schema)];
    if (keyword !== "properties") return [keyword, value];
    const fields = Object.entries(schema.properties ?? {}).map(([field, part]) => [field, change(part, field)]);
    return [keyword, Object.fromEntries(fields)];
  });
  return Object.fromEntries(changed) as Schema;
}

function pascalCase(words: string): string {
  return words.replaceAll(/(?:^|[ ._])(\w)/g, (_, letter: string) => letter.toUpperCase());
}
