/**
 * Finds the mufakat token of an SQS request. The request either sends the token as its AWS session token, or is signed
 * with the token's secret.
 */
import { ApiError } from "../../../../api/errors.ts";
import { readCredentials } from "../../../../api/sqs/actions.ts";
import type { AccessToken } from "../../../../core/control/access/table.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import type { Register, TokenProof } from "../../plumbing/handlers/handler.ts";
import type { SqsKey } from "./key.ts";
import { parseSignature, SignatureCheck, type SignedRequest, signatureFault } from "./signature.ts";

/** The prefix of every token and of every access key id. A key id is the public part of its token. */
const PREFIX = "mfk_";
const NO_KEY = "This node has no SQS key: add one with `mufakat token sqs-key`, or use `mufakat token env --session`.";
const MALFORMED = "The Authorization header must be an AWS Signature Version 4 for the service sqs.";
const MISMATCH =
  "The signature is wrong: get the secret with `mufakat token env`, and let no proxy change Host or the body.";

/** A request whose body has not been read yet. The body is read only if the access key id belongs to a known token. */
interface Unread extends Omit<SignedRequest, "body"> {
  /** The most bytes that the body may have. */
  readonly maxBytes: number;
  body(): Promise<Uint8Array>;
}

export class SqsCredentials {
  private readonly checks = new WeakMap<AccessToken, SignatureCheck>();

  constructor(
    private readonly key: SqsKey | undefined,
    private readonly wallMs: () => number,
  ) {}

  /**
   * Returns the session token if it is a mufakat token. An AWS SDK always sends credentials, so those of another issuer
   * are treated as absent.
   */
  sessionToken(headers: Headers): string | undefined {
    const token = headers.get("x-amz-security-token");
    return token?.startsWith(PREFIX) === true ? token : undefined;
  }

  /** @returns undefined unless the request's access key id is that of a mufakat token */
  proof(request: Unread): TokenProof | undefined {
    const { path, headers, maxBytes } = request;
    const authorization = headers.get("authorization") ?? "";
    if (!authorization.includes(`Credential=${PREFIX}`)) return undefined;
    const { key } = this;
    const signature = parseSignature(authorization);
    if (key === undefined || signature === undefined) return { fault: key === undefined ? NO_KEY : MALFORMED };
    const fault = signatureFault(signature, headers, this.wallMs());
    if (fault !== undefined) return { fault };
    return {
      id: signature.keyId.slice(PREFIX.length),
      maxBytes,
      verify: async (token) => {
        let check = this.checks.get(token);
        if (check === undefined) this.checks.set(token, (check = new SignatureCheck(key.secretOf(token.hash))));
        return check.matches(signature, { path, headers, body: await request.body() }) ? undefined : MISMATCH;
      },
    };
  }

  /** @param conflict returns the reason if a secret would not work on every connected node */
  handlers(register: Register, conflict: () => string | undefined): void {
    register(readCredentials, async (_, { requester }) => {
      const token = requester?.rights?.token;
      if (token === undefined) {
        throw new ApiError("forbidden", { message: "Tokens are off on this node, so any credentials work." });
      }
      const fault = this.key === undefined ? NO_KEY : conflict();
      if (fault !== undefined) throw new ApiError("forbidden", { message: fault });
      assert(this.key !== undefined, "a node without a key has refused");
      return { access_key_id: PREFIX + token.id, secret_access_key: this.key.secretOf(token.hash) };
    });
  }
}
