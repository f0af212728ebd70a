/** `certs secret`: packs the files that nodes need into a Kubernetes Secret. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { StartError } from "../../../core/kernel/start-error.ts";
import { readFirstToken } from "../../../node/server/plumbing/access/first-token.ts";
import {
  ACCESS_FILE,
  SQS_KEY_FILE,
  tlsFileName,
  secretsFile,
} from "../../../node/server/plumbing/base/configuration.ts";
import {
  GENESIS_FILE,
  hasGenesis,
  readGenesis,
  readLedgerIdentity,
} from "../../../node/server/features/ledger/genesis.ts";
import { SqsKey } from "../../../node/server/features/sqs/key.ts";
import { CA_FILE, certifiedNodes } from "../../../node/server/plumbing/tls/key-directory.ts";
import { readNodeCertificate } from "../../../node/server/plumbing/tls/node-certificate.ts";
import { readPemFile } from "../../../node/server/plumbing/tls/pem-file.ts";
import { command } from "../../support/definition/command.ts";
import { optionalFlag, textFlag } from "../../support/definition/flags.ts";
import { jsonText } from "../../support/streams/output.ts";
import { parseSecretName, parseSetName, podHost, podNames } from "./stateful-set.ts";

export const keyDirectoryFlag = textFlag('Directory that "mufakat init" wrote (default: the working directory)', "DIR");

export const secretCommand = command({
  brief: "Print the nodes' files as a Kubernetes Secret",
  details: [
    'Pipe it into "kubectl create -f -", or into "kubectl replace -f -" after a renewal or a change of ledger keys.',
    "The Secret has each NODE.tls.pem, ca.pem and access.json. It also has sqs.key, genesis.json and each " +
      "NODE.secrets.json, if they exist. It never has ca.key, a token, the operator's key, or a retired or pending key.",
  ],
  json: "{apiVersion, kind, metadata, type, data}, with or without the flag",
  exitCodes: "0 success, 78 a file is missing, unusable or not for the pods of NAME",
  args: [{ brief: "Name of the StatefulSet", placeholder: "NAME", parse: parseSetName }],
  flags: {
    dir: keyDirectoryFlag,
    secretName: optionalFlag("Name of the Secret (default: that of the StatefulSet)", "NAME", parseSecretName),
  },
  run(context, name) {
    const { dir = ".", secretName = name } = context.flags;
    const files = [...tlsFiles(dir, name), ...accessFiles(dir), ...ledgerFiles(dir, name)];
    const data = Object.fromEntries(files.map((file) => [file, readFileSync(join(dir, file), "base64")]));
    const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: secretName }, type: "Opaque", data };
    context.print(secret, () => jsonText(secret));
  },
});

/** Checks each TLS file as its node will, because a Secret replaces the files of all nodes at once. */
function tlsFiles(directory: string, name: string): string[] {
  const remedy = `Give --dir the directory that "mufakat init --kubernetes NAMESPACE/${name}" wrote.`;
  const caPath = join(directory, CA_FILE);
  const { certificates: authorities, keys } = readPemFile(caPath, remedy);
  if (keys.length > 0) throw new StartError(`The file ${caPath} has a private key, which no node may get: remove it.`);
  const certified = certifiedNodes(directory);
  const initialMembers = hasGenesis(directory) ? readGenesis(join(directory, GENESIS_FILE)).nodes : [];
  const nodes = [...certified, ...initialMembers, ...podsWithLedgerKey(directory, name)];
  const possible = podNames(name);
  const foreign = nodes.find((node) => !possible.includes(node));
  if (foreign !== undefined) {
    throw new StartError(
      `The directory ${directory} has keys for ${foreign}, which is not a pod of ${name}. ${remedy}`,
    );
  }
  // A StatefulSet numbers its pods from 0 without gaps, so every pod up to the last known one needs a file.
  const pods = podNames(name, 1 + Math.max(0, ...nodes.map((node) => possible.indexOf(node))));
  for (const pod of pods) {
    const path = join(directory, tlsFileName(pod));
    const issue = `"mufakat certs issue ${pod} --kubernetes NAMESPACE/${name}"`;
    if (!certified.includes(pod)) throw new StartError(`The file ${path} is missing: create it with ${issue}.`);
    const { certificate } = readNodeCertificate(path, pod);
    const host = podHost(name, pod);
    if (certificate.checkHost(host) === undefined) {
      throw new StartError(`The certificate in ${path} lacks the name ${host}: delete the file, and run ${issue}.`);
    }
    if (!authorities.some(({ publicKey }) => certificate.verify(publicKey))) {
      throw new StartError(`No CA in ${caPath} signed ${path}: append its CA, or run "mufakat certs renew ${pod}".`);
    }
  }
  return [...pods.map(tlsFileName), CA_FILE];
}

function accessFiles(directory: string): string[] {
  readFirstToken(join(directory, ACCESS_FILE), 'give --dir the directory that "mufakat init" wrote');
  const sqsKey = join(directory, SQS_KEY_FILE);
  return existsSync(sqsKey) && SqsKey.read(sqsKey) !== undefined ? [ACCESS_FILE, SQS_KEY_FILE] : [ACCESS_FILE];
}

/**
 * Lists the ledger files for the Secret. An initial member may lack a key, because `ledger remove` retires it.
 *
 * The file `genesis.json.created` is left out. A pod cannot mark its read-only key as used, so if the pod had that
 * file, a wrong clock alone would let old keys sign after a restore.
 */
function ledgerFiles(directory: string, name: string): string[] {
  const pods = podsWithLedgerKey(directory, name);
  for (const pod of pods) readLedgerIdentity(join(directory, GENESIS_FILE), join(directory, secretsFile(pod)), pod);
  return hasGenesis(directory) ? [GENESIS_FILE, ...pods.map(secretsFile)] : [];
}

function podsWithLedgerKey(directory: string, name: string): string[] {
  return podNames(name).filter((pod) => existsSync(join(directory, secretsFile(pod))));
}
