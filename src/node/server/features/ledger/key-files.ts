/**
 * Manages a node's key files during a change of validators. A new key is durable before it is submitted to the ledger,
 * and the old key is copied aside before its file is replaced. The command can therefore be killed at any point and run
 * again.
 */
import { closeSync, existsSync, fsyncSync, openSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { errorCode } from "../../../../core/kernel/thrown.ts";
import { newEd25519KeyPair } from "../../../io/crypto/ed25519.ts";
import { replaceableFile, syncDirectory, writeFileDurably } from "../../../io/disk/durable-file.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { readSecrets, type Secrets, secretsText } from "./genesis.ts";
import { secretsFile } from "../../plumbing/base/configuration.ts";

/** Every method throws {@link StartError}. */
export class KeyFiles {
  /** The file that the node's `--secrets` names. */
  readonly path: string;
  /** Holds a new key until the ledger has accepted it. */
  readonly pendingPath: string;

  constructor(
    private readonly directory: string,
    private readonly node: string,
    private readonly clusterId: string,
  ) {
    this.path = join(directory, secretsFile(node));
    this.pendingPath = `${this.path}.new`;
  }

  /** The public key in the node's file. */
  get present(): string | undefined {
    return this.read(this.path)?.keys.publicKey.toHex();
  }

  /** The public key that an interrupted run generated but did not install. */
  get pending(): string | undefined {
    return this.read(this.pendingPath)?.keys.publicKey.toHex();
  }

  /** Refuses the file of another node or ledger before anything changes. */
  check(): void {
    this.read(this.path);
  }

  /** @returns the public key */
  create(): string {
    const keys = newEd25519KeyPair();
    this.writing(() => {
      if (isEmpty(this.pendingPath)) rmSync(this.pendingPath);
      const file = openSync(this.pendingPath, "wx", 0o600);
      try {
        writeFileSync(file, secretsText(this.node, this.clusterId, keys));
        fsyncSync(file);
      } finally {
        closeSync(file);
      }
    });
    return keys.publicKey.toHex();
  }

  /** Makes the pending key the node's key. @returns the path of the copy of the node's former key */
  install(): string | undefined {
    const retired = this.copyAside(this.path);
    const text = this.read(this.pendingPath);
    if (text === undefined) return retired;
    this.writing(() => {
      const target = replaceableFile(this.path);
      if (target === this.path) return renameSync(this.pendingPath, target);
      // The node's file is a symbolic link, whose target may be on another file system, where a rename would fail.
      writeFileDurably(target, secretsText(text.node, text.clusterId, text.keys));
      rmSync(this.pendingPath);
    });
    return retired;
  }

  /** Moves a key that is no longer valid out of the way. @returns its new path */
  retire(path = this.path): string | undefined {
    const retired = this.copyAside(path);
    if (retired !== undefined) this.writing(() => rmSync(path));
    return retired;
  }

  /** Copies a key to a file that is named after the key, so that the copy cannot overwrite another key. */
  private copyAside(path: string): string | undefined {
    const secrets = this.read(path);
    if (secrets === undefined) return undefined;
    const { node, clusterId, keys } = secrets;
    const retired = `${this.path}.retired-${keys.publicKey.toHex().slice(0, 16)}`;
    this.writing(() => writeFileDurably(retired, secretsText(node, clusterId, keys)));
    return retired;
  }

  /** Treats an empty file as missing, because a run that is killed before it writes its key leaves an empty file. */
  private read(path: string): Secrets | undefined {
    if (!existsSync(path) || isEmpty(path)) return undefined;
    const secrets = readSecrets(path);
    if (secrets.node === this.node && secrets.clusterId === this.clusterId) return secrets;
    throw new StartError(`${path} holds the key of another node or ledger, and was not changed: move it away.`);
  }

  private writing(write: () => void): void {
    try {
      write();
      syncDirectory(this.directory);
    } catch (error) {
      const code = errorCode(error);
      if (code === undefined) throw error;
      throw new StartError(`The keys in ${this.directory} cannot be written (${code}): fix that, and run this again.`);
    }
  }
}

function isEmpty(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.size === 0;
}
