/**
 * Copies the TLS, token and SQS key files to the key directory of a successor ledger, because a node looks for them
 * beside its secrets file.
 */
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { errorCode } from "../../../../core/kernel/thrown.ts";
import { writeFileDurably } from "../../../io/disk/durable-file.ts";
import { ACCESS_FILE, SQS_KEY_FILE, tlsFileName } from "../../plumbing/base/configuration.ts";
import { CA_FILE, CA_KEY_FILE, certifiedNodes } from "../../plumbing/tls/key-directory.ts";

export interface CarriedFiles {
  readonly copied: readonly string[];
  /** The files that could not be copied, each with its system error. A container's user may own one, for example. */
  readonly failed: readonly string[];
}

/**
 * Copies the files that exist, and overwrites none. The CA is copied too, so that certificates can be renewed in the
 * new directory, which is the one in use.
 */
export function carryFiles(from: string, to: string): CarriedFiles {
  const names = [...certifiedNodes(from).map(tlsFileName), ACCESS_FILE, SQS_KEY_FILE, CA_FILE, CA_KEY_FILE];
  const copied: string[] = [];
  const failed: string[] = [];
  for (const name of names) {
    const source = join(from, name);
    if (!existsSync(source) || existsSync(join(to, name))) continue;
    try {
      writeFileDurably(join(to, name), readFileSync(source, "utf8"), statSync(source).mode & 0o777);
      copied.push(name);
    } catch (error) {
      const code = errorCode(error);
      if (code === undefined) throw error;
      failed.push(`${name} (${code})`);
    }
  }
  return { copied, failed };
}
