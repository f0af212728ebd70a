/**
 * Warns where the existing key files, which `init --if-missing` leaves unchanged, differ from what its flags ask for.
 */
import type { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { canonicalHost, certifiedHosts, expiryMs } from "../../../io/crypto/certificates.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import { ACCESS_FILE, tlsFileName } from "../../plumbing/base/configuration.ts";
import { GENESIS_FILE, type LedgerGenesis } from "./genesis.ts";
import { DAY_MS } from "../../plumbing/tls/expiry.ts";
import { BACKDATED_DAYS, CA_KEY_FILE, type NodeHosts } from "../../plumbing/tls/key-directory.ts";
import { readPemFile } from "../../plumbing/tls/pem-file.ts";
import { formatHostPort, type HostPort } from "../../../../api/text/addresses.ts";

interface InitFlags {
  readonly cluster?: string | undefined;
  readonly nodes?: ReadonlyMap<string, HostPort> | undefined;
  readonly names: readonly string[];
  readonly days?: number | undefined;
}

export function* keptKeyWarnings(
  directory: string,
  genesis: LedgerGenesis,
  certified: ReadonlyMap<string, NodeHosts>,
  { cluster = genesis.cluster, nodes, names, days }: InitFlags,
): Generator<string> {
  if (cluster !== genesis.cluster) yield `--cluster has no effect: the keys belong to the cluster ${genesis.cluster}.`;
  const moved = [...(nodes ?? [])].flatMap(([node, address], place) =>
    genesis.addresses[place] === formatHostPort(address) ? [] : [`${node}=${genesis.addresses[place]}`],
  );
  if (moved.length > 0) yield `${GENESIS_FILE} keeps ${moved.join(",")}: start the nodes with --peers.`;
  const lacking = new Set<string>();
  let hasOtherDays = false;
  for (const node of certified.keys()) {
    const certificate = readCertificate(join(directory, tlsFileName(node)));
    if (certificate === undefined) continue;
    const hosts = certifiedHosts(certificate);
    for (const name of [nodes?.get(node)?.host, ...names]) {
      if (name !== undefined && !hosts.includes(canonicalHost(name))) lacking.add(name);
    }
    const validDays = Math.round((expiryMs(certificate) - Date.parse(certificate.validFrom)) / DAY_MS);
    hasOtherDays ||= days !== undefined && (validDays < days || validDays > days + BACKDATED_DAYS);
  }
  if (lacking.size > 0) {
    yield `The existing certificates lack ${[...lacking].join(", ")}: add names with "mufakat certs renew --names".`;
  }
  if (hasOtherDays) yield '--days has no effect on existing certificates: use "mufakat certs renew --days".';
  const absent = [...certified.keys()].map(tlsFileName).filter((name) => !existsSync(join(directory, name)));
  if (absent.length > 0) yield `${absent.join(", ")} cannot be written without ${CA_KEY_FILE}: put that file back.`;
  if (!existsSync(join(directory, ACCESS_FILE))) {
    yield `${ACCESS_FILE} is missing: copy it from a node, or run "mufakat token bootstrap" for another directory.`;
  }
}

/** An unreadable file is no error here, because it may belong to the user of a node. */
function readCertificate(path: string): X509Certificate | undefined {
  try {
    return readPemFile(path, "").certificates[0];
  } catch (error) {
    if (error instanceof StartError) return undefined;
    throw error;
  }
}
