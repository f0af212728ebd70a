import { existsSync } from "node:fs";
import { join } from "node:path";
import { hasIdentity, isUnused } from "../../../io/disk/data-directory.ts";
import { decodeIdentity, IDENTITY_FILE } from "../../../io/disk/directory-identity.ts";
import { readFileIfThere } from "../../../io/disk/durable-file.ts";
import { PEERS_FILE, PeerIncarnations } from "../../../io/disk/peer-incarnations.ts";

/** The cluster that a data directory belongs to, read without starting its node. */
export interface SurveyedData {
  /** Node ids of the initial members, or undefined if this node joined later. */
  readonly initialMembers: readonly string[] | undefined;
  /** The directory has an earlier format without the membership, so the settings must supply it. */
  readonly isOld: boolean;
  /** The initial members that this node has met. It rejects them if their data has since been wiped (rule M1). */
  readonly met: readonly string[];
}

/** Whether the directory ties its node to a cluster. */
export function hasNodeData(dataDirectory: string): boolean {
  return hasIdentity(dataDirectory) && !isUnused(dataDirectory);
}

/** @returns undefined if the directory holds no node's data yet */
export function surveyData(dataDirectory: string): SurveyedData | undefined {
  if (!existsSync(dataDirectory)) return undefined;
  const text = readFileIfThere(join(dataDirectory, IDENTITY_FILE));
  if (text === undefined) return undefined;
  const { membership, replica } = decodeIdentity(text) ?? {};
  // The node was stopped before it was admitted to the cluster, and will ask again.
  if (membership !== undefined && replica === undefined) return undefined;
  // This also covers a damaged identity file, which the node itself reports in detail.
  if (membership === undefined) return { initialMembers: undefined, isOld: true, met: [] };
  const nodes = membership.facts?.nodes ?? new Map();
  const known = new PeerIncarnations(join(dataDirectory, PEERS_FILE), nodes);
  const nodeIds = (replicas: readonly number[]): string[] => replicas.flatMap((each) => nodes.get(each)?.nodeId ?? []);
  const met = membership.voters.filter((replica) => known.known(replica) !== undefined);
  const initialMembers = membership.voters.length === 0 ? undefined : nodeIds(membership.voters);
  return { initialMembers, isOld: false, met: nodeIds(met) };
}
