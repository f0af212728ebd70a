import { readdirSync } from "node:fs";
import type { Cluster, ConnectOptions } from "../../../src/library/client/index.ts";

/** A cluster under the client conformance suite. Tests share it, so each uses names of its own. */
export interface ClientSubject {
  /** A new client, which the test closes. */
  connect(options?: ConnectOptions): Cluster;
  /** The text of the genesis file. */
  genesis(): string;
}

export function uniqueName(): string {
  return crypto.randomUUID();
}

/** Every other file of this folder exports `describeArea(subject)`. */
export async function clientSuites(): Promise<Map<string, (subject: ClientSubject) => void>> {
  const files = readdirSync(import.meta.dir).filter((file) => file !== "subject.ts" && !file.endsWith(".test.ts"));
  const suites = files
    .sort()
    .map(async (file) => [file.slice(0, -3), (await import(`./${file}`)).describeArea] as const);
  return new Map(await Promise.all(suites));
}
