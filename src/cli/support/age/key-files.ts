/**
 * Reads age key files: one key per line, with `#` for comments. Error messages must not quote a line, because it may be
 * a secret.
 */
import type { Decrypter, Encrypter } from "age-encryption";
import { decodeText, TextError } from "../../../api/text/decode.ts";
import { isPresent, readFileWithin } from "../../../api/text/read-file.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import { nodeLimits } from "../../../node/limits.ts";
import {
  differenceFromAge,
  formatFault,
  identityFault,
  type KeyFlag,
  LABEL,
  POST_QUANTUM_RECIPIENT,
  recipientFault,
} from "./key-faults.ts";

interface KeyFile {
  /** The lines that are neither empty nor comments. Their numbers start at 1. */
  readonly lines: readonly { readonly number: number; readonly text: string }[];
  readonly warnings: readonly string[];
}

/** @throws {StartError} */
export async function readRecipients(path: string): Promise<{ encrypter: Encrypter; warnings: readonly string[] }> {
  const age = await import("age-encryption");
  const encrypter = new age.Encrypter();
  const kinds = new Set<"post-quantum" | "classic">();
  const warnings = await addKeys("--recipients", path, async (line) => {
    const key = line.replace(LABEL, "");
    if (fails(() => encrypter.addRecipient(key))) return recipientFault(line);
    kinds.add(POST_QUANTUM_RECIPIENT.test(key) ? "post-quantum" : "classic");
    // The library notices a key that is well-formed but unusable, such as a point of low order, only when it encrypts.
    const trial = new age.Encrypter();
    trial.addRecipient(key);
    return trial.encrypt("").then(
      () => undefined,
      () => 'is a public key that no secret key matches: create another with "age-keygen"',
    );
  });
  if (kinds.size === 1) return { encrypter, warnings };
  throw new StartError(
    `--recipients ${path} has post-quantum and classic keys, and a quantum computer could open the backup with a classic one: use one kind.`,
  );
}

/** Makes a decrypter for one file. @throws {StartError} */
export async function readIdentities(path: string): Promise<{ decrypter: Decrypter; warnings: readonly string[] }> {
  const decrypter = new (await import("age-encryption")).Decrypter();
  const warnings = await addKeys("--identity", path, (line) =>
    fails(() => decrypter.addIdentity(line)) ? identityFault(line) : undefined,
  );
  return { decrypter, warnings };
}

function fails(add: () => void): boolean {
  try {
    add();
    return false;
  } catch {
    return true;
  }
}

/**
 * @param add returns what is wrong with the line, if anything
 * @returns the warnings about the file
 */
async function addKeys(
  flag: KeyFlag,
  path: string,
  add: (line: string) => Promise<string | undefined> | string | undefined,
): Promise<readonly string[]> {
  const isKey = /AGE-(SECRET-KEY|PLUGIN)-/.test(path) || (/^age1[a-z0-9]{58,}$/.test(path) && !isPresent(path));
  if (isKey) throw new StartError(`${flag} takes the name of a file, not the key itself.`);
  try {
    const { lines, warnings } = readKeyFile(flag, path);
    if (lines.length === 0) throw new TextError("has no key");
    for (const { number, text } of lines.slice(0, nodeLimits.maxAgeKeys)) {
      const fault = await add(text);
      if (fault !== undefined) throw new TextError(`has a fault: line ${number} ${fault}`);
    }
    if (lines.length > nodeLimits.maxAgeKeys) throw new TextError(`has more than ${nodeLimits.maxAgeKeys} keys`);
    return warnings;
  } catch (error) {
    throw error instanceof TextError ? new StartError(`${flag} ${path} ${error.message}.`) : error;
  }
}

/** @throws {TextError} */
function readKeyFile(flag: KeyFlag, path: string): KeyFile {
  const bytes = readFileWithin(path, nodeLimits.maxAgeKeyFileBytes);
  // Check the format before strict decoding, because an encrypted key file is not text.
  const fault = formatFault(flag, new TextDecoder().decode(bytes));
  if (fault !== undefined) throw new TextError(fault);
  const content = keyText(bytes);
  const lines = content.split(/\r\n?|\n/).map((line, at) => ({ number: at + 1, text: line.trim() }));
  const difference = differenceFromAge(bytes, content);
  return {
    lines: lines.filter(({ text }) => !/^(#|$)/.test(text)),
    warnings:
      difference === undefined
        ? []
        : [`${flag} ${path} works here, but not with the age command, because ${difference}`],
  };
}

/** @throws {TextError} */
function keyText(bytes: Uint8Array): string {
  try {
    return decodeText(bytes);
  } catch {
    // The file may be the only copy of a key, and saving an encrypted file as text would destroy it.
    throw new TextError(
      "is not UTF-8 text: save a copy as UTF-8, or pipe in its text if it is encrypted or compressed",
    );
  }
}
