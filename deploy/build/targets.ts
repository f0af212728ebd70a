/** A platform that an executable is built for. */
export interface Target {
  /** The `bun build` target, without the `bun-` prefix. */
  readonly name: string;
  /** The npm package that contains this platform's Bun. */
  readonly runtime: string;
  /** Spelled as in npm and `process.platform`. */
  readonly os: string;
  readonly cpu: string;
  readonly libc?: "glibc" | "musl";
}

/** macOS and Windows are for development only; see docs/platforms.md. */
export const targets: readonly Target[] = [
  { name: "linux-x64", runtime: "@oven/bun-linux-x64", os: "linux", cpu: "x64", libc: "glibc" },
  { name: "linux-arm64", runtime: "@oven/bun-linux-aarch64", os: "linux", cpu: "arm64", libc: "glibc" },
  { name: "linux-x64-musl", runtime: "@oven/bun-linux-x64-musl", os: "linux", cpu: "x64", libc: "musl" },
  { name: "darwin-arm64", runtime: "@oven/bun-darwin-aarch64", os: "darwin", cpu: "arm64" },
  { name: "windows-x64", runtime: "@oven/bun-windows-x64", os: "win32", cpu: "x64" },
];

/** Returns this machine's target, or undefined if it is unsupported. */
export function ownTarget(): Target | undefined {
  const libc = process.platform !== "linux" ? undefined : isMusl() ? "musl" : "glibc";
  return targets.find(({ os, cpu, libc: of }) => os === process.platform && cpu === process.arch && of === libc);
}

function isMusl(): boolean {
  const report = process.report.getReport() as { readonly header?: { readonly glibcVersionRuntime?: string } };
  return report.header?.glibcVersionRuntime === undefined;
}
