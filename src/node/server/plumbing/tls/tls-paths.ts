import { statSync } from "node:fs";
import { join } from "node:path";
import { STANDARD_STREAM } from "../../../../api/text/read-file.ts";

/** Where the parts of `--tls` are: all in one file, or in a directory with the names of a Kubernetes TLS Secret. */
export interface TlsPaths {
  readonly isDirectory: boolean;
  readonly key: string;
  readonly cert: string;
  readonly ca: string;
  /** The distinct paths among `key`, `cert` and `ca`, in that order. */
  readonly files: readonly string[];
}

export function tlsPaths(path: string): TlsPaths {
  if (!isDirectory(path)) return { isDirectory: false, key: path, cert: path, ca: path, files: [path] };
  const parts = { key: join(path, "tls.key"), cert: join(path, "tls.crt"), ca: join(path, "ca.crt") };
  return { isDirectory: true, ...parts, files: Object.values(parts) };
}

/** An unusable path counts as a file, whose reader then reports the cause. */
function isDirectory(path: string): boolean {
  try {
    return path !== STANDARD_STREAM && statSync(path).isDirectory();
  } catch {
    return false;
  }
}
