/** Explains what is wrong with an age key file. Error messages must not quote a line, because it may be a secret. */
import { ageFormOf } from "../../../core/wal/age-form.ts";

export type KeyFlag = "--recipients" | "--identity";

/** `age-keygen -o` prints the public key after this label, and people paste the whole line. */
export const LABEL = /^Public key: */i;
export const POST_QUANTUM_RECIPIENT = /^age1(tag)?pq1/;

const SECRET = /AGE-SECRET-KEY-|AGE-PLUGIN-/i;
const SSH_KEY = /(^|\s)(ssh-|ecdsa-sha2-|sk-ssh-|sk-ecdsa-|github:)/;
/** A plug-in's key has the form `age1NAME1…`. The names excluded here are built into the library. */
const PLUGIN_RECIPIENT = /^age1(?!(pq|tag|tagpq)1)[a-z0-9._+-]+1/;
const X25519_RECIPIENT_LENGTH = 62;
const TEXT_AFTER_KEY = /^age(1|-secret-key-)[a-z0-9-]+[\s,;#]/i;
const ONE_KEY_PER_LINE = "has more text after its key: put each key and each comment on a line of its own";

/**
 * Recognizes a file that is encrypted or has another format. The advice never involves changing the file, because it
 * may be the only copy of a key.
 */
export function formatFault(flag: KeyFlag, content: string): string | undefined {
  const text = content.trimStart();
  const form = ageFormOf(Buffer.from(text, "latin1"));
  if (form === undefined) {
    if (text.startsWith("-----BEGIN PGP"))
      return "is a PGP file, not a key file of age: if it holds one, pipe in its decrypted text";
    return /^-----BEGIN |^---- BEGIN SSH2/.test(text)
      ? 'is an SSH key or another PEM file, but only keys from "age-keygen" work'
      : undefined;
  }
  const header = form === "binary" ? text : Buffer.from(text.replace(/^.*/, ""), "base64").toString("latin1");
  if (!/^.*\r?\n-> scrypt /.test(header)) {
    return 'is encrypted for a key of age: if it is a key file and not a backup, pipe in the output of "age -d -i KEY FILE"';
  }
  const remedy =
    flag === "--identity"
      ? 'run "age -d FILE | mufakat restore BACKUP --identity -"'
      : 'save its public key in a new file, with "age -d FILE | age-keygen -y > NEW"';
  return `is protected by a passphrase, which only age can ask for: leave the file as it is, and ${remedy}`;
}

/** Explains a line that the library has refused as a recipient. */
export function recipientFault(line: string): string {
  const key = line.replace(LABEL, "");
  if (SECRET.test(key)) return 'is a secret key, which belongs elsewhere: "age-keygen -y" prints its public key';
  if (TEXT_AFTER_KEY.test(key)) return ONE_KEY_PER_LINE;
  if (SSH_KEY.test(key)) return 'names an SSH key, but only keys from "age-keygen" work';
  if (/^age1/i.test(key) && key !== key.toLowerCase()) return "has capitals, but a public key of age is in lower case";
  // Check the length too: an ordinary key in which an "l" was mistyped as "1" also matches the plug-in pattern.
  if (PLUGIN_RECIPIENT.test(key) && key.length !== X25519_RECIPIENT_LENGTH) {
    return 'is the key of a plug-in, but only keys from "age-keygen" work';
  }
  return 'is not a public key of age, which begins with "age1", or it is mistyped';
}

/** Explains a line that the library has refused as an identity. */
export function identityFault(line: string): string {
  if (line.replace(LABEL, "").startsWith("age1")) return 'is a public key: give the file that "age-keygen" wrote';
  if (TEXT_AFTER_KEY.test(line)) return ONE_KEY_PER_LINE;
  if (SSH_KEY.test(line)) return 'names an SSH key, but only keys from "age-keygen" work';
  if (line.startsWith("AGE-PLUGIN-")) {
    return 'is the key of a plug-in, which only age can run: use "age -d -i FILE BACKUP | mufakat restore -"';
  }
  if (/^AGE-SECRET-KEY-/i.test(line) && line !== line.toUpperCase()) {
    return "has small letters, but a secret key of age is in upper case";
  }
  return 'is not a secret key of age, which begins with "AGE-SECRET-KEY-", or it is mistyped';
}

/**
 * Says why the `age` command would reject a key file that this program accepts. The user should know, because a restore
 * may depend on that command.
 */
export function differenceFromAge(bytes: Uint8Array, text: string): string | undefined {
  if (bytes[0] === 0xef) return "it begins with a byte order mark";
  for (const [at, line] of text.split(/\r?\n|\r$/).entries()) {
    // age does not end a line at a lone carriage return, so it would read a key after one as part of the preceding
    // comment.
    if (line.includes("\r")) return `line ${at + 1} ends with a carriage return alone`;
    if (line.startsWith("#")) continue;
    if (line !== line.trim()) return `line ${at + 1} begins or ends with spaces`;
    if (LABEL.test(line)) return `line ${at + 1} has a label before its key`;
  }
  return undefined;
}
