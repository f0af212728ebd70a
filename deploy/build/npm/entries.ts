/** The library's entry points. The builds and the manifests derive from this list, and a test compares package.json. */

/** The built files, relative to a package's root. */
export const BUNDLE = "dist/npm";
export const LIBRARY = `${BUNDLE}/library`;

export interface Entry {
  /** The key in `exports`. */
  readonly subpath: string;
  /** The built file, relative to {@link LIBRARY} and without its extension. */
  readonly module: string;
  /** Where `node:` modules exist, this file replaces `module`. Both have the same exports. */
  readonly onNode?: string;
}

const nextEntry: Entry = { subpath: "./next", module: "next/index", onNode: "next/node" };

export const clientEntries: readonly Entry[] = [
  { subpath: ".", module: "client/index", onNode: "client/node" },
  { subpath: "./hono", module: "client/hono" },
  { subpath: "./keyv", module: "keyv/index" },
  nextEntry,
  { subpath: "./socket.io", module: "socket-io/index" },
  { subpath: "./bullmq", module: "bullmq/index" },
  { subpath: "./bullmq/register", module: "bullmq/register" },
];

/** The in-memory cluster runs the server's code, so only the full package has it. */
export const allEntries: readonly Entry[] = [...clientEntries, { subpath: "./testing", module: "testing/index" }];

/** @returns the source of a built module, relative to src/ and without its extension */
export function sourceOf(module: string): string {
  return module.startsWith("testing/") ? module : `library/${module}`;
}

const peers = { bullmq: "*", hono: ">=4", keyv: "*", next: "*", "socket.io-adapter": "*" };

/** Bundlers for these platforms may set the `node` condition as well. */
const WEB_CONDITIONS = ["workerd", "edge-light", "browser"];

/** The fields of package.json that describe the library. Resolvers that predate `exports` read the first two. */
export function entryFields(entries: readonly Entry[]): object {
  return {
    main: `./${LIBRARY}/client/node.cjs`,
    types: `./${LIBRARY}/client/index.d.cts`,
    // The entry for Node completes the client as it loads. Bundlers still drop the functions that a program leaves unused.
    sideEffects: true,
    // The library imports only types from Hono and Keyv. In `mufakat`, pnpm and Yarn prefer this peer to the dependency.
    // The other peers have no range, which would keep the package out of projects that use an older version without it.
    peerDependencies: peers,
    peerDependenciesMeta: Object.fromEntries(Object.keys(peers).map((name) => [name, { optional: true }])),
    // The files of Next.js's handlers import this, so that a bundle for its Edge runtime gets no `node:` modules.
    imports: { "#next": conditionsOf(nextEntry) },
    exports: {
      ...Object.fromEntries(entries.map((entry) => [entry.subpath, conditionsOf(entry)])),
      "./package.json": "./package.json",
    },
  };
}

function conditionsOf({ module, onNode }: Entry): object {
  const format = (code: string, types: string): object => {
    const portable = `./${LIBRARY}/${module}.${code}`;
    const web = Object.fromEntries(WEB_CONDITIONS.map((condition) => [condition, portable]));
    const platforms = onNode === undefined ? {} : { ...web, node: `./${LIBRARY}/${onNode}.${code}` };
    return { types: `./${LIBRARY}/${module}.${types}`, ...platforms, default: portable };
  };
  return { require: format("cjs", "d.cts"), default: format("js", "d.ts") };
}
