/** Fetches from other nodes the Raft groups, ledgers and audit logs that a backup needs and this node lacks. */
import type { BackupWriter } from "../../../../core/wal/backup-format.ts";
import { BackupReader } from "../../../../core/wal/backup-reader.ts";
import { callMember, type Member, MemberError } from "../../plumbing/groups/member-requests.ts";
import type { Credentials } from "../../plumbing/outgoing/credentials.ts";
import { type DialMember, httpDownload, httpRequest, RefusedDownload } from "../../plumbing/outgoing/http-request.ts";

/** A member that has answered at this URL with these credentials. */
export interface Peer extends Member, Credentials {}

/** Checks that the member with this replica id can be reached. @throws {MemberError} */
export type Reach = (replica: number) => Promise<Peer>;

/** How long a node may take to show that it can be reached. */
const PROBE_MS = 5_000;
/** The idle timeout for fetching a group. The other node has to take a snapshot first. */
const SILENCE_MS = 120_000;

/**
 * Checks that a node is reachable and accepts the token. This runs before the backup's reply begins, while an error can
 * still reach the client. The download itself starts only when its data is needed, because the other node would close a
 * download that stays idle for too long.
 *
 * @throws {MemberError}
 */
export function probe(dial: DialMember, member: Member, token: string | undefined): Promise<Peer> {
  return callMember(dial, member, async (url, ca) => {
    const answer = await httpRequest("GET", `${url}/cluster?consistency=local`, { timeoutMs: PROBE_MS, token, ca });
    if (answer.status !== 200) throw new RefusedDownload(answer);
    return { nodeId: member.nodeId, url, token, ca };
  });
}

/**
 * Fetches a backup of one Raft group, ledger or audit log from another node, verifies it while streaming, and
 * re-encodes it as part of this node's backup. It reads no faster than its consumer.
 *
 * @throws {MemberError} if the download fails or is incomplete
 */
export async function* fetchFrom(peer: Peer, query: string, writer: BackupWriter): AsyncGenerator<Uint8Array, void> {
  const { url, token, ca } = peer;
  let pieces: Uint8Array[] = [];
  const reader = new BackupReader({
    group: (found, snapshot) => pieces.push(writer.group(found, snapshot)),
    content: (bytes) => pieces.push(writer.content(bytes.slice())),
    part: (part) => pieces.push(writer.part(part)),
  });
  try {
    for await (const bytes of httpDownload(`${url}/cluster/backup?${query}`, { token, ca }, SILENCE_MS)) {
      reader.take(bytes);
      yield* pieces;
      pieces = [];
    }
    reader.finish();
  } catch (error) {
    throw new MemberError(peer, error);
  }
}
