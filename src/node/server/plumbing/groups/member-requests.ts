/** Requests that a node sends to the client port of another member. */
import type { ErrorBody } from "../../../../api/errors.ts";
import { errorCode, messageOf } from "../../../../core/kernel/thrown.ts";
import { BackupError } from "../../../../core/wal/backup-error.ts";
import { type DialMember, type HttpAnswer, RefusedDownload, tlsFault } from "../outgoing/http-request.ts";

/** A member's name and its advertised client URL. */
export interface Member {
  readonly nodeId: string;
  readonly url: string;
}

/** A request to a member has failed. The message is a sentence that names the member, the URL and the cause. */
export class MemberError extends Error {
  override name = "MemberError";

  constructor({ nodeId, url }: Member, cause: unknown) {
    super(`${nodeId} at ${url} ${failureText(url, cause).replace(/\.$/, "")}.`, { cause });
  }
}

/** Runs a request through `dial`. @throws {MemberError} with the URL that was tried last */
export async function callMember<Answer>(
  dial: DialMember,
  { nodeId, url: plainUrl }: Member,
  attempt: (url: string, ca: string | undefined) => Promise<Answer>,
): Promise<Answer> {
  let url = plainUrl;
  try {
    return await dial(plainUrl, (tried, ca) => attempt((url = tried), ca));
  } catch (error) {
    throw new MemberError({ nodeId, url }, error);
  }
}

function failureText(url: string, error: unknown): string {
  if (error instanceof RefusedDownload) return refusalText(error.answer);
  if (error instanceof BackupError) return `sent a reply that ${error.message}`;
  if (tlsFault(url, error) === undefined) return `does not answer: ${messageOf(error)}`;
  const cause = `${messageOf(error).trim()} (${errorCode(error)})`;
  if (url.startsWith("http:")) return `closed the connection: ${cause}. Check that its --client-tls fits this node's`;
  return `failed the TLS handshake: ${cause}. Its certificate must be valid and name that host, and this node's --ca must hold its issuer`;
}

function refusalText({ status, body }: HttpAnswer): string {
  const message = (body as Partial<ErrorBody> | undefined)?.error?.message;
  return `answered ${status}${typeof message === "string" ? `: ${message}` : ""}`;
}
