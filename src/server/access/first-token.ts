import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateToken } from "./secret.ts";

/**
 * Writes a new admin token to `admin.token`, and its hash to `access.json`, from which the nodes adopt it.
 *
 * @returns the paths of both files
 * @throws the system error, such as `EEXIST`: no file is overwritten
 */
export function writeFirstToken(directory: string): { readonly token: string; readonly access: string } {
  const { id, hash, text } = generateToken();
  const paths = { token: join(directory, "admin.token"), access: join(directory, "access.json") };
  const content = { format: 1, admin: { id, sha256: hash } };
  writeFileSync(paths.token, `${text}\n`, { flag: "wx", mode: 0o600 });
  writeFileSync(paths.access, `${JSON.stringify(content, undefined, 2)}\n`, { flag: "wx", mode: 0o644 });
  return paths;
}
