import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateX25519Identity, identityToRecipient } from "age-encryption";

/** Writes a new key pair for encrypted backups to `backup.key` and `recipients.txt`. @returns the paths of both */
export async function writeAgeKeys(directory: string): Promise<{ identity: string; recipients: string }> {
  const files = { identity: join(directory, "backup.key"), recipients: join(directory, "recipients.txt") };
  const secret = await generateX25519Identity();
  writeFileSync(files.identity, `${secret}\n`, { mode: 0o600 });
  writeFileSync(files.recipients, `${await identityToRecipient(secret)}\n`);
  return files;
}
