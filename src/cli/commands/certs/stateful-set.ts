/** The names that Kubernetes gives the pods of the StatefulSet NAME, with its Services NAME and NAME-nodes. */
import { shownName } from "../../../api/names.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import type { HostPort } from "../../../api/text/addresses.ts";
import { CliError } from "../../support/cli-error.ts";
import type { FlagValues } from "../../support/definition/command.ts";
import { optionalFlag } from "../../support/definition/flags.ts";

const PEER_PORT = 9001;
const DNS_LABEL = /^[a-z\d]([a-z\d-]{0,61}[a-z\d])?$/;
/**
 * A StatefulSet's name has at most 52 characters, because Kubernetes appends 11 to it in a pod label that is limited to
 * 63. The name must start with a letter, because it also names a Service.
 */
const SET_NAME = /^[a-z]([a-z\d-]{0,50}[a-z\d])?$/;

export interface StatefulSet {
  readonly namespace: string;
  readonly name: string;
  readonly clusterDomain: string;
}

export const kubernetesFlags = {
  kubernetes: optionalFlag("Use the pod and Service names of this StatefulSet", "NAMESPACE/NAME", parseQualifiedName),
  clusterDomain: optionalFlag("DNS domain of the Kubernetes cluster (default cluster.local)", "DOMAIN", parseDomain),
} as const;

/** @throws {CliError} */
export function chosenStatefulSet(flags: FlagValues<typeof kubernetesFlags>): StatefulSet | undefined {
  const { kubernetes, clusterDomain } = flags;
  if (kubernetes !== undefined) return { ...kubernetes, clusterDomain: clusterDomain ?? "cluster.local" };
  if (clusterDomain === undefined) return undefined;
  throw new CliError("usage", "--cluster-domain needs --kubernetes.");
}

/** @param count by default, as many pods as a cluster can have */
export function podNames(name: string, count: number = limits.maxNodes): string[] {
  return Array.from({ length: count }, (_, ordinal) => `${name}-${ordinal}`);
}

export function podHost(name: string, pod: string): string {
  return `${pod}.${name}-nodes`;
}

export function peerAddresses({ name }: StatefulSet, replicas: number): Map<string, HostPort> {
  return new Map(podNames(name, replicas).map((pod) => [pod, { host: podHost(name, pod), port: PEER_PORT }]));
}

/** Every name under which a client can reach the pod. @throws {CliError} if it is not a pod of the set */
export function podDnsNames({ namespace, name, clusterDomain }: StatefulSet, pod: string): string[] {
  const pods = podNames(name);
  if (!pods.includes(pod)) {
    throw new CliError(
      "usage",
      `${pod} is not a pod of ${name}: its pods are ${name}-0 to ${name}-${pods.length - 1}.`,
    );
  }
  const suffixes = ["", `.${namespace}`, `.${namespace}.svc`, `.${namespace}.svc.${clusterDomain}`];
  return [podHost(name, pod), name].flatMap((host) => suffixes.map((suffix) => host + suffix));
}

export function parseSetName(input: string): string {
  if (SET_NAME.test(input)) return input;
  throw new StartError(
    `The name of a StatefulSet starts with a letter and has up to 52 lowercase letters, digits and inner hyphens, unlike ${shownName(input)}.`,
  );
}

export function parseSecretName(input: string): string {
  if (input.split(".").every((label) => DNS_LABEL.test(label))) return input;
  throw new StartError(`--secret-name must be a lowercase DNS name, such as mufakat-keys, not ${shownName(input)}.`);
}

function parseQualifiedName(input: string): Pick<StatefulSet, "namespace" | "name"> {
  const [namespace = "", name, ...rest] = input.split("/");
  if (DNS_LABEL.test(namespace) && name !== undefined && rest.length === 0)
    return { namespace, name: parseSetName(name) };
  throw new StartError(`--kubernetes must be NAMESPACE/NAME, such as default/mufakat, not ${shownName(input)}.`);
}

function parseDomain(input: string): string {
  const domain = input.toLowerCase().replace(/\.$/, "");
  if (domain.split(".").every((label) => DNS_LABEL.test(label))) return domain;
  throw new StartError(`--cluster-domain must be a DNS name, such as cluster.local, not ${shownName(input)}.`);
}
