/** Finds the packages that the executable is built from, for its licence notices and its bill of materials. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

export interface Library {
  readonly name: string;
  readonly version: string;
  readonly license: string;
  /** Relative to the project's root. */
  readonly path: string;
}

interface LockedPackage {
  readonly version: string;
  readonly license?: string;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional?: boolean }>>;
}

/**
 * The libraries that the executable imports. package.json lists most of them as development dependencies, because they
 * are bundled into the program.
 */
export const IMPORTED_LIBRARIES: readonly string[] = [
  "@hono/zod-validator",
  "@opentelemetry/api",
  "@opentelemetry/exporter-trace-otlp-proto",
  "@opentelemetry/resources",
  "@opentelemetry/sdk-trace-base",
  "@peculiar/x509",
  "@stricli/core",
  "age-encryption",
  "cli-progress",
  "cli-table3",
  "cron-parser",
  "croner",
  "hono",
  "ioredis",
  "pino",
  "preact",
  "reflect-metadata",
  "swagger-ui-dist",
  "uplot",
  "zod",
];

/** `swagger-ui-dist` depends on this package only for an install script, which package.json turns off. */
const NEVER_IMPORTED = "@scarf/scarf";

/** Lists the named libraries and all that they depend on, sorted by path. */
export function libraries(names: Iterable<string> = IMPORTED_LIBRARIES): Library[] {
  const lock = readFileSync(join(import.meta.dir, "../../../../package-lock.json"), "utf8");
  const { packages } = JSON.parse(lock) as { readonly packages: Readonly<Record<string, LockedPackage>> };
  const found = new Map<string, Library>();
  const add = (name: string, parent: string): void => {
    const path = parent === "" ? `node_modules/${name}` : `${parent}/node_modules/${name}`;
    const locked = packages[path];
    if (locked === undefined) {
      if (parent === "") throw new Error(`package-lock.json lacks ${name}: run \`npm run lock\`.`);
      return add(name, parent.slice(0, Math.max(0, parent.lastIndexOf("/node_modules/"))));
    }
    if (found.has(path) || name === NEVER_IMPORTED) return;
    found.set(path, { name, version: locked.version, license: locked.license ?? "", path });
    for (const dependency of dependenciesOf(locked)) add(dependency, path);
  };
  for (const name of names) add(name, "");
  return [...found.values()].toSorted((a, b) => a.path.localeCompare(b.path, "en"));
}

function dependenciesOf(locked: LockedPackage): string[] {
  const peers = Object.keys(locked.peerDependencies ?? {}).filter(
    (name) => !locked.peerDependenciesMeta?.[name]?.optional,
  );
  return [...Object.keys({ ...locked.dependencies, ...locked.optionalDependencies }), ...peers];
}
