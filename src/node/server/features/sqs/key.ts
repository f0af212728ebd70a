/**
 * The cluster's SQS key, from which the tokens' secret access keys are derived. Its file lies outside the data
 * directory, so no backup contains it.
 */
import { createHmac, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { decodeText, TextError } from "../../../../api/text/decode.ts";
import { isPresent, readFileWithin } from "../../../../api/text/read-file.ts";
import { MAX_KEY_FILE_BYTES, type SecurityConfiguration } from "../../plumbing/base/configuration.ts";
import { checkKeyFileMode } from "../../plumbing/tls/pem-file.ts";

const KEY = /^[0-9a-f]{64}$/;

export class SqsKey {
  /** Identifies the key without revealing it, so that nodes can compare their keys. */
  readonly fingerprint: string;
  readonly #key: string;

  constructor(key: string) {
    this.#key = key;
    this.fingerprint = this.derive("fingerprint").slice(0, 16);
  }

  /** @returns undefined for an empty file @throws {StartError} without quoting the file */
  static read(path: string): SqsKey | undefined {
    try {
      const text = decodeText(readFileWithin(path, MAX_KEY_FILE_BYTES)).trim();
      if (text === "") return undefined;
      if (!KEY.test(text)) throw new TextError("is not the sqs.key of `mufakat init` or `mufakat token sqs-key`");
      checkKeyFileMode(path);
      return new SqsKey(text);
    } catch (error) {
      throw error instanceof TextError ? new StartError(`The SQS key ${path} ${error.message}.`) : error;
    }
  }

  /** The secret access key of a token. It is hexadecimal, so that it needs no escaping in Celery's broker URL. */
  secretOf(tokenHash: string): string {
    return this.derive(`secret ${tokenHash}`);
  }

  private derive(purpose: string): string {
    return createHmac("sha256", this.#key).update(purpose).digest("hex");
  }
}

/** @throws the system error, such as `EEXIST`: no file is overwritten */
export function writeSqsKey(path: string): void {
  writeFileSync(path, `${randomBytes(32).toString("hex")}\n`, { flag: "wx", mode: 0o600 });
}

/**
 * Loads the node's key, unless its file is missing or empty. An unusable file only causes a warning: `init` writes one
 * for every cluster, and a node that serves no SQS clients must still start if it cannot read the file.
 */
export function sqsKeyOf({ tokens, sqsKeyFile }: SecurityConfiguration, log: Pick<Logger, "warn">): SqsKey | undefined {
  if (tokens === "off" || sqsKeyFile === undefined || !isPresent(sqsKeyFile)) return undefined;
  try {
    return SqsKey.read(sqsKeyFile);
  } catch (error) {
    if (!(error instanceof StartError)) throw error;
    log.warn({}, `${error.message} Without it, SQS clients need session tokens.`);
    return undefined;
  }
}

/**
 * Compares the nodes' SQS keys. If they differed unnoticed, requests through a load balancer would fail intermittently.
 */
export class KeyAgreement {
  private readonly told = new Map<string, string | undefined>();

  constructor(
    private readonly own: SqsKey | undefined,
    private readonly log: Pick<Logger, "warn">,
    private readonly connected: () => Iterable<{ readonly nodeId: string; readonly sqsKey?: string | undefined }>,
  ) {}

  /** @returns the cause and the remedy, if a connected peer has another key */
  conflict(): string | undefined {
    return Array.from(this.connected(), ({ nodeId, sqsKey }) => this.difference(nodeId, sqsKey)).find(Boolean);
  }

  heard(nodeId: string, fingerprint: string | undefined): void {
    const sentence = this.difference(nodeId, fingerprint);
    if (sentence !== undefined && sentence !== this.told.get(nodeId)) this.log.warn({ peer: nodeId }, sentence);
    this.told.set(nodeId, sentence);
  }

  private difference(nodeId: string, theirs: string | undefined): string | undefined {
    const mine = this.own?.fingerprint;
    if (theirs === mine) return undefined;
    const [there, here] = [theirs, mine].map((each) => (each === undefined ? "no SQS key" : `the SQS key ${each}`));
    return `${nodeId} has ${there}, and this node has ${here}: restart the nodes with the same sqs.key.`;
  }
}
