/** `ledger rotate`, `ledger add` and `ledger remove`. */
import type { Command } from "@stricli/core";
import { addNode } from "../../../api/members.ts";
import { assert } from "../../../core/kernel/assert.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { GENESIS_FILE } from "../../../node/server/features/ledger/genesis.ts";
import { KeyFiles } from "../../../node/server/features/ledger/key-files.ts";
import { type Keys, type KnownSet, toleranceText } from "../../../node/server/features/ledger/signed-change.ts";
import { checkWorkingDirectory } from "../../../node/settings/working-directory.ts";
import type { CliContext } from "../../context.ts";
import { CliError } from "../../support/cli-error.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { fieldParser, textFlag } from "../../support/definition/flags.ts";
import { printable } from "../../support/streams/output.ts";
import { Operator } from "./operator.ts";
import { secretsFile } from "../../../node/server/plumbing/base/configuration.ts";

type Verb = "rotate" | "add" | "remove";

interface ValidatorChange {
  readonly verb: Verb;
  readonly node: string;
  readonly operator: Operator;
  readonly files: KeyFiles;
  /** Every validator set that the ledger has had, oldest first. */
  readonly sets: readonly KnownSet[];
  readonly present: KnownSet;
}

interface Outcome {
  /** `unchanged` means that an earlier run of the command has already made the change. */
  readonly status: "changed" | "unchanged";
  readonly set: number;
  readonly sequence: number;
  readonly keys: Keys;
  /** The file that holds the retired key. */
  readonly retired?: string | undefined;
}

function changeCommand(verb: Verb, brief: string, details: string): Command<CliContext> {
  return clientCommand({
    brief,
    details: [
      details,
      "The ledger keeps serving, and its receipts verify with the same genesis file. If the " +
        "command is interrupted, run it again.",
    ],
    json: "{status, node, validator_set, sequence, validators, secrets, retired}",
    exitCodes: "0 changed, 1 refused, 69 cluster unavailable or too few validators, 78 missing or wrong keys",
    args: [
      { brief: "Name of the node", placeholder: "NODE", parse: fieldParser("NODE", () => addNode.input.shape.node_id) },
    ],
    flags: {
      dir: textFlag(`Directory with ${GENESIS_FILE} and the nodes' keys (default .mufakat)`, "DIR"),
      operator: textFlag(`The operator's key (default DIR/${secretsFile("operator")})`, "FILE"),
    },
    async run(context, node) {
      const { dir = ".mufakat" } = context.flags;
      if (node === "operator") throw new CliError("usage", "operator is the name of a key, and not of a validator.");
      checkWorkingDirectory(dir);
      const operator = new Operator(context, dir, context.flags.operator);
      const sets = await operator.sets();
      const present = sets.at(-1);
      assert(present !== undefined, "the genesis is the first set");
      const files = new KeyFiles(dir, node, operator.genesis.clusterId);
      const job = { verb, node, operator, files, sets, present };
      const outcome = await { rotate, add, remove }[verb](job);
      const { status, set, sequence, keys, retired = null } = outcome;
      const secrets = verb === "remove" ? null : files.path;
      const validators = [...keys.keys()];
      context.process.stderr.write(lines(warnings(job, outcome)));
      context.print(
        { status, node, validator_set: set, sequence, validators, secrets, retired },
        lines(report(job, outcome)),
      );
    },
  });
}

/** The new key replaces the old one only after the change, because the node signs with the old one until then. */
async function rotate({ node, operator, files, sets, present }: ValidatorChange): Promise<Outcome> {
  const { keys } = present;
  if (!keys.has(node)) throw notValidator(node, present);
  files.check();
  if (keys.get(node) === files.pending) return { ...unchanged(present), retired: files.install() };
  if (wasKeyUsed(sets, files.pending)) files.retire(files.pendingPath);
  const next = new Map(keys).set(node, files.pending ?? files.create());
  const sequence = await submitValidatorSet(operator, present, next);
  return { status: "changed", set: present.number + 1, sequence, keys: next, retired: files.install() };
}

/** Installs the key before the change, because a small validator set may need the new node's signature for a quorum. */
async function add({ node, operator, files, sets, present }: ValidatorChange): Promise<Outcome> {
  const { keys } = present;
  if (keys.has(node)) {
    const isAdded = sets.at(-2)?.keys.has(node) === false && keys.get(node) === files.present;
    if (isAdded) return unchanged(present);
    throw new CliError("node_exists", `${node} is a validator already: "mufakat ledger rotate" gives it a new key.`);
  }
  if (keys.size >= limits.maxValidators) {
    throw new CliError("limit", `a ledger has at most ${limits.maxValidators} validators: remove one first.`);
  }
  if (wasKeyUsed(sets, files.pending)) files.retire(files.pendingPath);
  const filed = wasKeyUsed(sets, files.present) ? undefined : files.present;
  const key = filed ?? files.pending ?? files.create();
  const retired = filed === undefined ? files.install() : undefined;
  const next = new Map(keys).set(node, key);
  const sequence = await submitValidatorSet(operator, present, next, ` The key of ${node} waits in ${files.path}.`);
  return { status: "changed", set: present.number + 1, sequence, keys: next, retired };
}

async function remove({ node, operator, files, sets, present }: ValidatorChange): Promise<Outcome> {
  const next = new Map(present.keys);
  files.check();
  if (!next.delete(node)) {
    if (!sets.some(({ keys }) => keys.has(node))) throw notValidator(node, present);
    // Retire the key only if a known validator set has used it. An unknown key may belong to a newer set that a lagging
    // node did not report.
    return { ...unchanged(present), retired: wasKeyUsed(sets, files.present) ? files.retire() : undefined };
  }
  if (next.size === 0) throw new CliError("last_voter", `${node} is the ledger's last validator: add another first.`);
  const sequence = await submitValidatorSet(operator, present, next);
  return { status: "changed", set: present.number + 1, sequence, keys: next, retired: files.retire() };
}

async function submitValidatorSet(operator: Operator, { number }: KnownSet, next: Keys, hint = ""): Promise<number> {
  try {
    return await operator.change(number, next);
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    const { code, message, details, exitCode } = error;
    // Here `bad_request` means that another change came first, and not that a flag is wrong.
    if (code === "bad_request") throw new CliError(code, `${message} Run this command again.`, { details });
    if (code !== "outcome_unknown") throw new CliError(code, message + hint, { details, exitCode });
    throw new CliError(code, `${message} Run this command again to complete the change.`, { details, exitCode });
  }
}

function wasKeyUsed(sets: readonly KnownSet[], key: string | undefined): boolean {
  return sets.some(({ keys }) => keys.values().some((each) => each === key));
}

function unchanged(set: KnownSet): Outcome {
  return { status: "unchanged", set: set.number, sequence: set.sequence, keys: set.keys };
}

function notValidator(node: string, { keys }: KnownSet): CliError {
  return new CliError("unknown_node", `${node} is not a validator: the ledger has ${[...keys.keys()].join(", ")}.`);
}

function report({ verb, node, files }: ValidatorChange, { set, sequence, keys }: Outcome): string[] {
  const names = [...keys.keys()].join(", ");
  const steps = {
    rotate: `${node} has a new key in ${files.path}. Copy it over the node's --secrets file, unless it is that file. The node signs again within a second. Only a container that mounts this single file, as on Kubernetes and Compose, needs a restart to see it.`,
    add: `${node} has a key in ${files.path}. Copy it and ${GENESIS_FILE} to the node, and restart the node with --secrets and --genesis, or restart "mufakat up". Until then it counts as a failed validator.`,
    remove: `${node} no longer signs. From its next start, run it without --genesis and --secrets, or take it out with "mufakat cluster remove ${node}".`,
  };
  return [`validator set ${set} since entry ${sequence}: ${names} (${toleranceText(keys)})`, steps[verb]];
}

function warnings({ verb, node }: ValidatorChange, { retired }: Outcome): string[] {
  const where = retired === undefined ? "" : `, also ${retired}`;
  const destroy = `Destroy every copy of the retired key of ${node}${where}: a quorum of retired keys can forge receipts.`;
  return verb === "add" && retired === undefined ? [] : [`warning: ${destroy}`];
}

function lines(texts: readonly string[]): string {
  return texts.map((text) => `${printable(text)}\n`).join("");
}

export const validatorRoutes = {
  rotate: changeCommand(
    "rotate",
    "Rotate a validator's key",
    "Use it after a validator lost its disk, was proven faulty or leaked its key. The node must be running. Its new " +
      "key replaces DIR/NODE.secrets.json, and the old one is set aside for you to destroy.",
  ),
  add: changeCommand(
    "add",
    "Make a node a validator",
    "The node must have joined the cluster and be running. Writes its key to DIR/NODE.secrets.json.",
  ),
  remove: changeCommand(
    "remove",
    "Remove a node from the validator set",
    "The node stays in the cluster, and its key is set aside for you to destroy.",
  ),
};
