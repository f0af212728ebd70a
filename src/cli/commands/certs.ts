import { isIP } from "node:net";
import { buildRouteMap } from "@stricli/core";
import { shownName } from "../../api/names.ts";
import { DAY_MS, wholeUnitsOf } from "../../api/text/duration.ts";
import { isWildcard } from "../../api/text/addresses.ts";
import { shellWord } from "../../api/text/shell-word.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { APPLE_MAX_DAYS } from "../../node/server/plumbing/tls/client-objections.ts";
import {
  type CertificateDescription,
  describeCertificates,
  tlsSourceOf,
} from "../../node/server/plumbing/tls/describe-files.ts";
import { expiryOfPeriod, expiryWarning } from "../../node/server/plumbing/tls/expiry.ts";
import { CA_DAYS, issueCertificate, renewCertificates } from "../../node/server/plumbing/tls/key-directory.ts";
import { renewalAdvice } from "../../node/server/plumbing/tls/node-certificate.ts";
import { checkName, splitList } from "../../node/settings/addresses.ts";
import type { CliContext } from "../context.ts";
import { exitCode } from "../support/exit-code.ts";
import { optionalFlag, switchFlag } from "../support/definition/flags.ts";
import { printable, tableText } from "../support/streams/output.ts";
import { command, type CommandContext } from "../support/definition/command.ts";
import { keyDirectoryFlag, secretCommand } from "./certs/secret.ts";
import { chosenStatefulSet, kubernetesFlags, podDnsNames } from "./certs/stateful-set.ts";

/** The flags of every command that creates certificates. */
export const certificateFlags = {
  names: optionalFlag("Additional host names and IP addresses that clients use (SANs)", "NAME,…", checkNames),
  days: optionalFlag(`Days until node certificates expire, 1 to ${CA_DAYS} (default 730)`, "N", parseDays),
} as const;

const issueFlags = { dir: keyDirectoryFlag, ...certificateFlags } as const;

const nodeParameter = { parse: (input: string) => checkName(input, "NODE"), brief: "Node id", placeholder: "NODE" };
const JSON_OUTPUT = "{certificates: [{file, node, ca, names, issuer, valid_from, expires_at, sha256, problem}]}";

const issueCommand = command({
  brief: "Issue a certificate for an additional node",
  details: [
    "Signs NODE.tls.pem with ca.key. List the node's own host in --names, or give --kubernetes, so that clients accept it.",
  ],
  json: JSON_OUTPUT,
  exitCodes: "0 success, 78 the file exists or the CA is unusable",
  args: [nodeParameter],
  flags: { ...issueFlags, ...kubernetesFlags },
  async run(context, node) {
    const { dir = ".", names = "", days } = context.flags;
    const set = chosenStatefulSet(context.flags);
    const hosts = set === undefined ? [] : podDnsNames(set, node);
    const path = await issueCertificate(dir, node, { names: [...hosts, ...splitList(names)], days });
    warnOfDays(context, days);
    const nextStep =
      set === undefined
        ? `Copy ${path} only to ${node}, and name it with --tls.`
        : `Update the Secret: mufakat certs secret ${set.name} --dir ${shellWord(dir)} | kubectl replace -n ${set.namespace} -f -`;
    printCertificates(context, [path], nextStep);
  },
});

const renewCommand = command({
  brief: "Replace node certificates before they expire",
  details: [
    "Gives each NODE, or else every node in the directory, a new key and certificate. It keeps their names and " +
      "adds --names. Old and new certificates work together, also after --ca.",
  ],
  json: JSON_OUTPUT,
  exitCodes: "0 success, 78 a file is missing or the CA is unusable",
  args: [{ ...nodeParameter, atLeast: 0 }],
  flags: { ca: switchFlag("First renew the CA certificate for ten years, with the same key"), ...issueFlags },
  async run(context, ...nodes) {
    const { dir = ".", names = "", days, ca } = context.flags;
    const paths = await renewCertificates(dir, nodes, { names: splitList(names), days, ca });
    warnOfDays(context, days);
    const clients = ca ? ", and ca.pem to the clients" : "";
    printCertificates(
      context,
      paths,
      `Copy each node's file to it${clients}. On Kubernetes, replace the Secret with the output of "mufakat certs secret". ` +
        `"mufakat status" then shows the new dates, and any node that needs a restart.`,
    );
  },
});

const showCommand = command({
  brief: "Show and check certificates",
  details: [
    "Checks each node's file as the node does when it starts, and warns 30 days before a certificate expires, " +
      "or in the last quarter of a shorter life.",
  ],
  json: JSON_OUTPUT,
  exitCodes: "0 success, 1 a certificate is unusable, 78 a file cannot be read",
  args: [{ brief: "File or directory (default: the working directory)", placeholder: "PATH", atLeast: 0 }],
  run(context, ...paths) {
    printCertificates(context, paths.length > 0 ? paths : ["."]);
  },
});

export const certsRoutes = buildRouteMap({
  routes: { issue: issueCommand, show: showCommand, renew: renewCommand, secret: secretCommand },
  aliases: { ls: "show", list: "show" },
  docs: { brief: "Issue, show and renew certificates for TLS and mTLS" },
});

function printCertificates(context: CommandContext, paths: readonly string[], nextStep?: string): void {
  // Every node's file repeats the CA certificate.
  const certificates = paths
    .flatMap(describeCertificates)
    .filter(({ ca, sha256 }, index, all) => !ca || all.findIndex((each) => each.sha256 === sha256) === index);
  const rows = certificates.map(({ file, node, ca, expires_at: expiry, names }) =>
    [file, node ?? (ca ? "(CA)" : "-"), expiry.slice(0, 10), names.join(",")].map(printable),
  );
  const notes = [...certificates.map(certificateWarning), nextStep].flatMap((note) =>
    note === undefined ? [] : `${printable(note)}\n`,
  );
  context.print(
    { certificates },
    () => tableText(context, ["file", "node", "expires", "names"], rows) + notes.join(""),
  );
  if (certificates.some(({ problem }) => problem !== null)) context.process.exitCode = exitCode.failure;
}

function certificateWarning({
  problem,
  file,
  ca,
  valid_from: from,
  expires_at: to,
}: CertificateDescription): string | undefined {
  const expiry = expiryOfPeriod(Date.parse(to), Date.parse(from));
  const renewal = renewalAdvice(tlsSourceOf(file));
  return problem ?? expiryWarning(`The ${ca ? "CA " : ""}certificate in ${file}`, ca, expiry, Date.now(), renewal);
}

export function warnOfDays({ process }: CliContext, days: number | undefined): void {
  if (days === undefined || days <= APPLE_MAX_DAYS) return;
  process.stderr.write(
    `mufakat: Apple's systems, including Safari, reject a server certificate that is valid for more than ${APPLE_MAX_DAYS} days, whichever CA issued it. ` +
      `If they connect to the nodes, run "mufakat certs renew --days ${APPLE_MAX_DAYS}".\n`,
  );
}

function checkNames(input: string): string {
  const odd = splitList(input).find((name) => !isHost(name));
  if (odd === undefined) return input;
  throw new StartError(
    `--names must list ASCII host names or IP addresses that clients can dial, without ports, such as locks.example.com,10.0.0.7, not ${shownName(odd)}.`,
  );
}

function isHost(name: string): boolean {
  if (isIP(name) !== 0) return !isWildcard(name) && !name.includes("%");
  return name.length <= 253 && !/^[\d.]+$/.test(name) && /^(\*\.)?\w[\w-]{0,62}(\.\w[\w-]{0,62})*\.?$/.test(name);
}

function parseDays(input: string): number {
  const days = wholeUnitsOf(input, DAY_MS);
  if (days >= 1 && days <= CA_DAYS) return days;
  throw new StartError(`--days must be a whole number from 1 to ${CA_DAYS}, not ${shownName(input)}.`);
}
