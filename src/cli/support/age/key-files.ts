/** Reads the key files of age: one key per line, with `#` for comments. No message repeats a line, which may be a secret. */
import type { Decrypter, Encrypter } from "age-encryption";
import { decodeText, TextError } from "../../../api/text/decode.ts";
import { readFileWithin } from "../../../api/text/read-file.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import { nodeLimits } from "../../../node/limits.ts";

const SECRET = /AGE-SECRET-KEY-/i;
/** `age-keygen -o` prints the public key after this label, and people paste the whole line. */
const LABEL = /^Public key: */i;

/** @throws {StartError} */
export async function readRecipients(path: string): Promise<Encrypter> {
  const encrypter = new (await import("age-encryption")).Encrypter();
  addKeys("--recipients", path, (line) => {
    if (SECRET.test(line)) return `is a secret key, which belongs elsewhere: "age-keygen -y" prints its public key`;
    return fails(
      () => encrypter.addRecipient(line.replace(LABEL, "")),
      'is not a public key of age, which begins with "age1"',
    );
  });
  return encrypter;
}

/** Makes a decrypter for one file. @throws {StartError} */
export async function readIdentities(path: string): Promise<Decrypter> {
  const decrypter = new (await import("age-encryption")).Decrypter();
  addKeys("--identity", path, (line) => {
    if (line.replace(LABEL, "").startsWith("age1")) return 'is a public key: give the file that "age-keygen" wrote';
    return fails(() => decrypter.addIdentity(line), 'is not a secret key of age, which begins with "AGE-SECRET-KEY-"');
  });
  return decrypter;
}

function fails(add: () => void, fault: string): string | undefined {
  try {
    add();
    return undefined;
  } catch {
    return `${fault}, or it is mistyped`;
  }
}

/** @param add returns what is wrong with the line, if anything */
function addKeys(flag: string, path: string, add: (line: string) => string | undefined): void {
  const refusal = (fault: string): StartError => new StartError(`${flag} ${path} ${fault}.`);
  if (path.includes("AGE-SECRET-KEY-")) throw new StartError(`${flag} takes the name of a file, not the key itself.`);
  let lines: string[];
  try {
    lines = textOf(readFileWithin(path, nodeLimits.maxAgeKeyFileBytes)).split(/\r\n?|\n/);
  } catch (error) {
    throw error instanceof TextError ? refusal(error.message) : error;
  }
  const keys = [...lines.map((line) => line.trim()).entries()].filter(([, line]) => !/^(#|$)/.test(line));
  if (keys.length === 0) throw refusal("has no key");
  if (keys.length > nodeLimits.maxAgeKeys) throw refusal(`has more than ${nodeLimits.maxAgeKeys} keys`);
  for (const [at, line] of keys) {
    const fault = add(line);
    if (fault !== undefined) throw refusal(`has a fault: line ${at + 1} ${fault}`);
  }
}

/** Windows PowerShell saves the output of a command as UTF-16. */
function textOf(bytes: Uint8Array): string {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return new TextDecoder("utf-16").decode(bytes);
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return new TextDecoder("utf-16be" as "utf-16").decode(bytes);
  return decodeText(bytes);
}
