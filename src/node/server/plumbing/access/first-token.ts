import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { TokenId } from "../../../../api/tokens.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { MAX_TIME_MS } from "../../../../core/control/access/codec.ts";
import type { AccessToken } from "../../../../core/control/access/table.ts";
import { decodeText, TextError } from "../../../../api/text/decode.ts";
import { isPresent, readFileWithin } from "../../../../api/text/read-file.ts";
import { ACCESS_FILE, MAX_KEY_FILE_BYTES, type SecurityConfiguration } from "../base/configuration.ts";
import { adminToken, generateToken } from "./secret.ts";

export const TOKEN_FILE = "admin.token";
const AccessFile = z.strictObject({
  format: z.literal(1),
  admin: z.strictObject({
    id: TokenId,
    sha256: z.string().regex(/^[0-9a-f]{64}$/),
    created_at_ms: z.int().min(0).max(MAX_TIME_MS),
  }),
});

/**
 * Writes a new admin token to `admin.token`, and its hash to `access.json`, from which the nodes import the token into
 * the cluster.
 *
 * @returns the paths of both files
 * @throws the system error, such as `EEXIST`: no file is overwritten
 */
export function writeFirstToken(directory: string): { readonly token: string; readonly access: string } {
  const { id, hash, text } = generateToken();
  const paths = { token: join(directory, TOKEN_FILE), access: join(directory, ACCESS_FILE) };
  const content = { format: 1, admin: { id, sha256: hash, created_at_ms: Date.now() } };
  writeFileSync(paths.token, `${text}\n`, { flag: "wx", mode: 0o600 });
  writeFileSync(paths.access, `${JSON.stringify(content, undefined, 2)}\n`, { flag: "wx", mode: 0o644 });
  return paths;
}

const ACCESS_REMEDY = "give --access the access.json of `mufakat init` or `mufakat token bootstrap`";

/** @throws {StartError} without quoting the file, which may be `admin.token` by mistake */
export function readFirstToken(path: string, remedy = ACCESS_REMEDY): AccessToken {
  const refusal = (fault: string): StartError => new StartError(`The access file ${path} ${fault}: ${remedy}.`);
  let text: string;
  try {
    text = decodeText(readFileWithin(path, MAX_KEY_FILE_BYTES));
  } catch (error) {
    throw error instanceof TextError ? refusal(error.message) : error;
  }
  try {
    const { id, sha256, created_at_ms: createdAtMs } = AccessFile.parse(JSON.parse(text)).admin;
    return adminToken({ id, hash: sha256 }, createdAtMs);
  } catch {
    throw refusal("does not hold the hash of a token");
  }
}

/** Reads the first admin token from the access file. A cluster that already has tokens does not need that file. */
export function firstTokenOf({ tokens, accessFile }: SecurityConfiguration, log: Logger): AccessToken | undefined {
  if (tokens === "off" || accessFile === undefined) return undefined;
  if (isPresent(accessFile)) return readFirstToken(accessFile);
  log.info({ file: accessFile }, "there is no access file: only tokens that the cluster already has will work");
  return undefined;
}
