/**
 * The conventions that neither the compiler nor the linter checks. The linter (.oxlintrc.json) refuses functions over 70
 * lines, `any`, `!`, default exports, import cycles and floating promises. src/tsconfig.pure.json compiles the pure
 * folders without any runtime's types.
 */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path/posix";
import { codeOnly, projectRoot, type SourceFile, sourceFiles } from "../support/source-files.ts";

/** The other parts that each part may import. `sim` hosts the engine as `server` does. */
const allowed: Readonly<Record<string, readonly string[]>> = {
  kernel: [],
  limits: [],
  admission: ["kernel", "limits"],
  raft: ["kernel"],
  wal: ["kernel", "raft"],
  migrate: ["kernel"],
  machine: ["kernel"],
  locks: ["kernel", "migrate", "machine"],
  control: ["kernel", "migrate", "machine", "locks"],
  search: ["kernel", "machine"],
  rows: ["kernel", "migrate", "machine"],
  tenant: ["kernel", "machine", "rows"],
  queue: ["kernel", "migrate", "machine", "search", "tenant"],
  jobs: ["kernel", "migrate", "machine", "search", "rows", "tenant"],
  topics: ["kernel", "migrate", "machine", "rows", "tenant", "queue"],
  stores: ["kernel", "machine", "rows", "tenant", "queue", "jobs", "topics"],
  shard: ["kernel", "migrate", "machine", "tenant", "queue", "jobs", "topics", "stores"],
  cache: ["kernel"],
  ring: ["kernel"],
  pbft: ["kernel"],
  ledger: ["kernel", "pbft"],
  engine: ["kernel", "raft", "wal", "machine", "locks", "control", "queue", "shard", "cache", "ring", "pbft", "ledger"],
  text: ["kernel"],
  client: ["kernel", "text", "ring", "cache", "api"],
  api: ["kernel", "text", "machine", "search", "jobs"],
  io: ["kernel", "text", "raft", "wal", "queue", "shard", "pbft", "ledger", "engine"],
  server: [
    "kernel",
    "text",
    "raft",
    "wal",
    "locks",
    "control",
    "machine",
    "search",
    "jobs",
    "topics",
    "stores",
    "tenant",
    "queue",
    "shard",
    "cache",
    "ring",
    "pbft",
    "ledger",
    "engine",
    "api",
    "io",
    "client",
  ],
  offline: [
    "kernel",
    "text",
    "raft",
    "wal",
    "machine",
    "control",
    "shard",
    "pbft",
    "ledger",
    "engine",
    "api",
    "io",
    "server",
  ],
  sim: [
    "kernel",
    "raft",
    "wal",
    "locks",
    "control",
    "jobs",
    "topics",
    "stores",
    "queue",
    "shard",
    "cache",
    "ring",
    "pbft",
    "ledger",
    "engine",
  ],
  settings: ["kernel", "text", "server", "sim"],
  troubles: ["kernel", "text", "api", "client"],
  cli: ["kernel", "text", "ring", "api", "client", "troubles", "settings", "server", "offline", "sim"],
  routes: ["kernel", "text", "api", "server"],
  testing: [
    "kernel",
    "text",
    "raft",
    "wal",
    "machine",
    "locks",
    "control",
    "queue",
    "shard",
    "cache",
    "ring",
    "pbft",
    "ledger",
    "engine",
    "api",
    "io",
    "client",
    "server",
    "routes",
  ],
  bullmq: ["kernel", "text", "machine", "jobs", "client"],
  keyv: ["kernel", "client"],
  "socket-io": ["kernel", "client"],
  next: ["kernel", "text", "ring", "client"],
  ui: ["kernel", "text", "ring", "client", "troubles"],
  main: ["cli", "server", "routes"],
};
/** Declarations that these folders may import, although the rest of the declaring folder is closed to them. */
const shared: Record<string, readonly string[]> = {
  "src/api/job-options/cron-patterns.ts": ["bullmq"],
  "src/api/job-options/numbers.ts": ["bullmq"],
  "src/api/job-options/repeat-times.ts": ["bullmq"],
  "src/api/job-options/stored.ts": ["bullmq"],
  "src/core/control/roles.ts": ["api", "cli"],
  "src/core/control/roster.ts": ["cache"],
  "src/core/jobs/batch.ts": ["ui"],
  "src/core/jobs/fields.ts": ["ui"],
  "src/core/jobs/results.ts": ["ui"],
  "src/core/ledger/small-order.ts": ["client"],
  "src/core/machine/variants.ts": ["ui"],
  "src/core/queue/message-attributes.ts": ["api", "cli"],
  "src/core/queue/queue-settings.ts": ["api", "cli", "ui"],
  "src/core/raft/group-generation.ts": ["cli", "topics"],
  "src/core/rows/page-cache.ts": ["shard", "server"],
  "src/core/search/matcher.ts": ["ui"],
  "src/core/wal/age-form.ts": ["cli"],
  "src/core/wal/backup-error.ts": ["cli"],
  "src/library/limits.ts": ["bullmq", "keyv", "next", "socket-io", "testing"],
  "src/node/admission.ts": ["engine", "server", "routes"],
  "src/node/io/job-object.ts": ["cli"],
  "src/node/io/platform.ts": ["cli"],
  "src/node/limits.ts": ["engine", "io", "server", "offline", "settings", "routes", "cli", "sim", "testing"],
};

/** The folders of the server's plumbing, the lowest first. Each may import those before it. */
const PLUMBING = [
  ...["base", "tls", "telemetry", "outgoing", "http", "groups", "handlers", "access", "subsystem"],
  ...["memory", "disk", "redis", "search", "shards", "snapshots", "dispatch"],
];
/** A feature of the server may import all plumbing, and only these other features. The assembly may import everything. */
const FEATURES: Readonly<Record<string, readonly string[]>> = {
  cluster: [],
  tokens: [],
  locks: [],
  queues: [],
  jobs: ["queues"],
  topics: ["queues"],
  stores: ["queues", "jobs"],
  push: ["queues"],
  sqs: ["queues"],
  cache: [],
  "rate-limits": [],
  ledger: [],
  audit: ["ledger"],
  backup: ["ledger", "audit"],
  metrics: [],
  monitor: ["queues", "jobs", "cache", "ledger"],
  pages: [],
};

/** `src/core/raft/log.ts` → `raft`; `src/main.ts` → `main`; `routes/app.ts` → `routes`. */
function partOf(path: string): string {
  if (path.startsWith("src/api/text/")) return "text";
  return /^(?:src\/(?:core\/|node\/|library\/)?)?([\w-]+)/.exec(path)?.[1] ?? "";
}

function importsOf(file: SourceFile): string[] {
  const found = file.text.matchAll(/(?:^|\n)\s*(?:import|export)\b[^"';]*?from\s*"([^"]+)"|\bimport\(\s*"([^"]+)"/g);
  return [...found].map(([, from, called]) => from ?? called ?? "");
}

/** Lists the forbidden imports as `file → target`. */
function wrongDirections(files: readonly SourceFile[]): string[] {
  return files.flatMap((file) => {
    const part = partOf(file.path);
    return importsOf(file)
      .filter((target) => target.startsWith("."))
      .map((target) => normalize(join(dirname(file.path), target)))
      .filter((target) => target !== "package.json" && !shared[target]?.includes(part))
      .filter((target) => partOf(target) !== part && !(allowed[part] ?? []).includes(partOf(target)))
      .map((target) => `${file.path} → ${target}`);
  });
}

/** The files from which a chain of imports leads back to themselves. Unlike the linter, this follows `import type`. */
function filesInLoops(files: readonly SourceFile[], isChecked: (path: string) => boolean): string[] {
  const targetsOf = (file: SourceFile): string[] =>
    importsOf(file).map((target) => normalize(join(dirname(file.path), target)));
  const targets = new Map(files.map((file) => [file.path, targetsOf(file)]));
  return [...targets.keys()].filter(isChecked).filter((path) => {
    const reached = new Set(targets.get(path));
    // The loop also visits what it adds.
    for (const next of reached) for (const target of targets.get(next) ?? []) reached.add(target);
    return reached.has(path);
  });
}

/** Whether a file of the server may import another. A file in an unlisted folder may import nothing, not even its siblings. */
function mayImportInServer(path: string, target: string): boolean {
  const [layer, folder = ""] = path.split("/").slice(3);
  const [targetLayer, targetFolder = ""] = target.split("/").slice(3);
  if (layer === "assembly") return true;
  if (layer === "plumbing") {
    return targetLayer === layer && PLUMBING.slice(0, PLUMBING.indexOf(folder) + 1).includes(targetFolder);
  }
  const features = layer === "features" ? FEATURES[folder] : undefined;
  if (features === undefined) return false;
  return targetLayer === "plumbing" || (targetLayer === layer && [folder, ...features].includes(targetFolder));
}

function wrongInServer(files: readonly SourceFile[]): string[] {
  const isInServer = (path: string): boolean => path.startsWith("src/node/server/");
  return files
    .filter(({ path }) => isInServer(path))
    .flatMap((file) =>
      importsOf(file)
        .filter((target) => target.startsWith("."))
        .map((target) => normalize(join(dirname(file.path), target)))
        .filter((target) => isInServer(target) && !mayImportInServer(file.path, target))
        .map((target) => `${file.path} → ${target}`),
    );
}

const sources = sourceFiles("src", "routes");
const everything = sourceFiles("src", "routes", "test", "bench", "deploy");

describe("the direction of imports", () => {
  test("holds for every file", () => {
    expect(wrongDirections(sources)).toEqual([]);
  });

  test("is known for every part", () => {
    const parts = new Set(sources.map((file) => partOf(file.path)));
    expect([...parts].filter((part) => allowed[part] === undefined)).toEqual([]);
  });

  test("check detects a wrong import", () => {
    const wrong = { path: "src/core/raft/log.ts", text: 'import type { A } from "../../node/engine/ports.ts";\n' };
    const right = { path: "src/node/engine/engine.ts", text: 'import {\n  a,\n} from "../../core/raft/log.ts";\n' };
    expect(wrongDirections([wrong, right])).toEqual(["src/core/raft/log.ts → src/node/engine/ports.ts"]);
  });

  test("runs from the server's assembly to its features to its plumbing, also for types", () => {
    expect(wrongInServer(sources)).toEqual([]);
  });

  test.each([
    ["plumbing/groups/a.ts", "../../features/locks/b.ts"],
    ["plumbing/tls/a.ts", "../groups/b.ts"],
    ["features/queues/a.ts", "../jobs/b.ts"],
    ["features/locks/a.ts", "../../assembly/b.ts"],
    ["features/unlisted/a.ts", "./b.ts"],
  ])("check detects that %s imports a type of %s", (path, target) => {
    const file = { path: `src/node/server/${path}`, text: `import type { B } from "${target}";\n` };
    expect(wrongInServer([file])).toHaveLength(1);
  });

  test("leads through no loop in access control, the dispatcher or the operations", () => {
    const checked = /^src\/node\/server\/(plumbing\/(access|dispatch|handlers)\/|.*operations(\.ts$|\/))/;
    expect(sources.filter(({ path }) => checked.test(path)).length).toBeGreaterThan(30);
    expect(filesInLoops(sources, (path) => checked.test(path))).toEqual([]);
  });

  test("check detects a loop of types", () => {
    const importing = (path: string, target: string) => ({ path, text: `import type { A } from "./${target}";\n` });
    const files = [importing("a.ts", "b.ts"), importing("b.ts", "c.ts"), importing("c.ts", "b.ts")];
    expect(filesInLoops(files, () => true)).toEqual(["b.ts", "c.ts"]);
  });

  test("allows no package in pure folders or the client", () => {
    const packages = sources
      .filter((file) => /^src\/(core|library\/client)\//.test(file.path))
      .filter((file) => !/^src\/library\/client\/(hono|node)\b/.test(file.path))
      .flatMap((file) => importsOf(file).map((target) => `${file.path} → ${target}`))
      .filter((line) => !line.includes("→ ."));
    expect(packages).toEqual([]);
  });

  test("names files with their extension", () => {
    const short = everything
      .filter(({ path }) => !path.startsWith("test/consumers/"))
      .flatMap((file) =>
        importsOf(file)
          .filter((target) => target.startsWith(".") && !/\.(ts|tsx|mjs|json|lua)$/.test(target))
          .map((target) => `${file.path} → ${target}`),
      );
    expect(short).toEqual([]);
  });
});

describe("a file", () => {
  test("has a name in kebab-case", () => {
    const odd = everything.filter((file) => !/^[a-z0-9-]+(\.test|\.d)?\.tsx?$/.test(file.path.split("/").at(-1) ?? ""));
    expect(odd.map((file) => file.path)).toEqual([]);
  });

  test("has no spread of an object literal", () => {
    const found = everything.filter(({ text }) => /\.\.\.\{/.test(codeOnly(text)));
    expect(found.map((file) => file.path)).toEqual([]);
  });

  test("defines no enum", () => {
    const enums = everything.filter((file) =>
      /^\s*(export\s+)?(declare\s+)?(const\s+)?enum\s+\w/m.test(codeOnly(file.text)),
    );
    expect(enums.map((file) => file.path)).toEqual([]);
  });

  test("contains no path of a developer's machine", () => {
    const home = /(["'`\s(])\/(?:work|home|Users)\/[A-Za-z]/;
    const found = everything.filter((file) => home.test(file.text)).map((file) => file.path);
    expect(found).toEqual([]);
  });

  test("disables no test", () => {
    const narrowed = sourceFiles("test").filter((file) =>
      /\b(?:test|describe|it)\.(?:only|todo|skip)\(/.test(codeOnly(file.text)),
    );
    expect(narrowed.map((file) => file.path)).toEqual([]);
  });
});

describe("the process", () => {
  test("exits only in main.ts", () => {
    const ending = sources.filter((file) => /\bprocess\s*\.\s*(exit|abort)\b/.test(codeOnly(file.text)));
    expect(ending.map((file) => file.path)).toEqual(["src/main.ts"]);
  });

  test("tells the operating systems apart, and signals other processes, only in platform.ts", () => {
    const asking = sources.filter((file) => /\bprocess\s*\.\s*(platform|kill)\b/.test(codeOnly(file.text)));
    expect(asking.map((file) => file.path)).toEqual(["src/node/io/platform.ts"]);
  });
});

describe("a feature level", () => {
  test("is compared with a capability only by `supports`, and never with a number", () => {
    const comparison = /(?:featureLevel|level\??\.current)[^;\n]{0,8} [<>]=? (?:\d|capability\.)/;
    expect(sources.filter(({ text }) => comparison.test(codeOnly(text))).map(({ path }) => path)).toEqual([]);
  });
});

describe("pure folders", () => {
  const banned =
    /\b(?:Date\.now|new Date\b|performance\.|Math\.random|setTimeout|setInterval|setImmediate|queueMicrotask|Promise\b|async\s|await\s|process\.|Bun\.|Buffer\b|require\s*\()/;

  test("see no clock, timer, promise, random source or runtime", () => {
    const impure = sources.filter((file) => file.path.startsWith("src/core/") && banned.test(codeOnly(file.text)));
    expect(impure.map((file) => file.path)).toEqual([]);
  });

  test("may mention them in comments and strings", () => {
    expect(banned.test(codeOnly("/** `Date.now` is not for us. */ // nor Math.random\n"))).toBe(false);
    expect(banned.test(codeOnly('const text = "Promise";\n'))).toBe(false);
    expect(banned.test(codeOnly("const text = `a ${Date.now()} b`;\n"))).toBe(true);
    expect(banned.test(codeOnly("return Math.random();\n"))).toBe(true);
  });
});

describe("package.json", () => {
  const text = readFileSync(join(projectRoot, "package.json"), "utf8");
  const { dependencies, devDependencies } = JSON.parse(text) as Record<string, Record<string, string>>;

  test("pins every library to one version and docs/internals/dependencies.md says why it is there", () => {
    const all = { ...dependencies, ...devDependencies };
    // An application shares its Hono with the package, so only the lock file pins that.
    expect(
      Object.entries(all).filter(([, version]) => !/^(npm:[@\w/-]+@)?\d+\.\d+\.\d+(-[\w.]+)?$/.test(version)),
    ).toEqual([["hono", "^4 || ^5"]]);
    const documented = readFileSync(join(projectRoot, "docs", "internals", "dependencies.md"), "utf8");
    expect(Object.keys(all).filter((name) => !documented.includes(`| \`${name}\` |`))).toEqual([]);
  });

  test("has a lock file that names no registry and every optional package, without which `npm ci` refuses it", () => {
    const lock = readFileSync(join(projectRoot, "package-lock.json"), "utf8");
    expect(lock).not.toContain('"resolved": "http');
    const { packages } = JSON.parse(lock) as {
      packages: Record<string, { optionalDependencies?: Record<string, string> }>;
    };
    const optional = Object.values(packages).flatMap((locked) => Object.keys(locked.optionalDependencies ?? {}));
    expect(optional.filter((name) => packages[`node_modules/${name}`] === undefined)).toEqual([]);
  });
});
