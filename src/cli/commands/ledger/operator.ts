/** Reads and changes a ledger's validators in the name of its operator (rule P6). */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { listValidators } from "../../../api/ledger/operations.ts";
import { parseReply } from "../../../api/parse-reply.ts";
import {
  GENESIS_FILE,
  type LedgerGenesis,
  readGenesis,
  readSecrets,
  type Secrets,
} from "../../../node/server/features/ledger/genesis.ts";
import {
  type Keys,
  type KnownSet,
  provenSets,
  signedChange,
} from "../../../node/server/features/ledger/signed-change.ts";
import { NotProvenError } from "../../../node/server/features/ledger/verify-text.ts";
import { isPresent } from "../../../api/text/read-file.ts";
import { CliError } from "../../support/cli-error.ts";
import type { ClientContext } from "../../support/definition/client-command.ts";
import { secretsFile } from "../../../node/server/plumbing/base/configuration.ts";

/** The time for one attempt at a change. It exceeds the node's own timeout, so that the node's answer arrives first. */
const CHANGE_MS = 25_000;

export class Operator {
  readonly genesis: LedgerGenesis;
  private readonly secrets: Secrets;

  /** @throws {CliError} without the genesis file and its operator's key */
  constructor(
    private readonly context: ClientContext,
    private readonly directory: string,
    keyFile = join(directory, secretsFile("operator")),
  ) {
    const genesisFile = join(directory, GENESIS_FILE);
    if (!existsSync(genesisFile)) {
      throw new CliError("configuration", `there is no ${genesisFile}: pass the directory of the keys with --dir.`);
    }
    if (!isPresent(keyFile)) {
      throw new CliError(
        "configuration",
        `there is no ${keyFile}: only the operator's key can change validators. Pass its file with --operator.`,
      );
    }
    this.genesis = readGenesis(genesisFile);
    this.secrets = readSecrets(keyFile);
    if (this.secrets.keys.publicKey.toHex() !== this.genesis.operatorKey.toHex()) {
      throw new CliError("configuration", `${keyFile} is not the operator's key of ${genesisFile}.`);
    }
  }

  /**
   * Returns every validator set so far, verified from the genesis. Without that check, a faulty node could report its
   * own keys as the current set, and the operator would sign them into the next set.
   */
  async sets(): Promise<KnownSet[]> {
    const reply = parseReply(listValidators.output, await this.context.call("ledger.validators", {})).data;
    if (reply === undefined) throw new CliError("not_proven", "the node's list of validators is malformed.");
    if (reply.cluster_id !== this.genesis.clusterId) {
      throw new CliError(
        "configuration",
        `the keys in ${this.directory} belong to another ledger: check --dir and --url.`,
      );
    }
    try {
      return provenSets(this.genesis, reply.changes);
    } catch (error) {
      if (!(error instanceof NotProvenError)) throw error;
      throw new CliError(
        "not_proven",
        `the node's validators cannot be trusted, so try another --url: ${error.message}`,
      );
    }
  }

  /**
   * Signs and submits `next` as the successor of validator set number `replaces`. @returns the entry's sequence number
   */
  async change(replaces: number, next: Keys): Promise<number> {
    const input = signedChange(this.genesis, this.secrets, replaces, next, Date.now() * 1000);
    return (await this.context.call("ledger.changeValidators", input, { attemptMs: CHANGE_MS })).sequence;
  }
}
