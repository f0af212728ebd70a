import { type ErrorCode, errorCodes } from "../../../src/api/errors.ts";
import { ownCodes } from "../../../src/cli/support/cli-error.ts";
import { nodeLimits } from "../../../src/node/limits.ts";
import { code, generatedFrom, table } from "./markdown.ts";

/** The reference adds these explanations to the errors' default messages. */
const notes: Partial<Readonly<Record<ErrorCode, string>>> = {
  bad_request: "A field is invalid or unknown, or an `Idempotency-Key` was reused for another request. See `details`.",
  unauthorized: "See [refused tokens](#refused-tokens).",
  forbidden: "See [refused tokens](#refused-tokens).",
  not_held: "It was released or has expired.",
  session_expired: "Open a new session and acquire again.",
  unknown_entry: "This node may not have executed it yet.",
  deadlock: `Release a lock and retry. \`details.cycle\` lists the waits; above ${nodeLimits.maxShownWaits} it has the first and last ${nodeLimits.maxShownWaits / 2}, and \`cycle_length\` counts all.`,
  semaphore_limit: "Use the limit in `details`.",
  stale_token:
    "A newer grant exists. Stop: the lock was lost. The cache also returns it for a fill token that is no longer valid.",
  timestamp_reused: "For a client without a key, each node detects this separately.",
  cancelled: "The first request with this `Idempotency-Key` disconnected. Retry.",
  version_mismatch: "Read the value again.",
  lock_held: "The wait timed out, and `details` lists the holders.",
  limit: "`details.limit` has its name in [limits](limits.md).",
  replicas_refused: "`details.reason` is `down`, `disk`, `memory` or `redis`, and `details.nodes` names the nodes.",
  no_quorum: "`details` has the numbers `reachable` and `needed`.",
  cannot_sign: "The message says whether the ledger is closed.",
  disk_full: "`details.nodes` may name the nodes. See [a full disk](../operating/troubleshoot.md#a-full-disk).",
  outcome_unknown: "Retry with the same `Idempotency-Key`, request id, or ledger client and timestamp.",
};

export function errorsPage(): string {
  const all = Object.entries(errorCodes).toSorted(
    ([a, first], [b, second]) => first.status - second.status || (a < b ? -1 : 1),
  );
  const rows = all.map(([name, { status, message }]) => {
    return [String(status), code(name), `${message} ${notes[name as ErrorCode] ?? ""}`.trimEnd()];
  });
  const unknown = all.filter(([, { outcome }]) => outcome === "unknown").map(([name]) => code(name));
  const exits = Object.entries(ownCodes).map(([name, exit]) => [code(name), String(exit)]);
  return `# Errors

${generatedFrom("src/api/errors.ts")}

\`\`\`json
{"detail":"The lock is not held.","error":{"code":"not_held","message":"The lock is not held."}}
\`\`\`

Match on \`error.code\`, because the wording may change. Some errors add \`error.details\`.

After ${unknown.join(" or ")}, the request may have taken effect. Every other error means that it had none.
[Retries and errors](../concepts/retries-and-errors.md) says when a retry is safe.

## Errors of a node

${table(["status", "code", "meaning"], rows)}

## Refused tokens

\`details.reason\` gives the cause, and \`mufakat_access_denials_total{reason}\` counts it.

| error | reason | cause |
|---|---|---|
| 401 \`unauthorized\` | \`missing\`, \`malformed\` | No access token, or an incomplete one. |
| 401 \`unauthorized\` | \`unknown\` | A revoked token, or one of another cluster. |
| 401 \`unauthorized\` | \`expired\` | The message shows the expiry and the node's clock. |
| 403 \`SignatureDoesNotMatch\` | \`signature\` | An SQS request has a wrong or expired signature. |
| 403 \`forbidden\` | \`role\`, \`grant\` | The message names the missing role or grant. |
| 429 \`limit\` | \`rate\` | The token is over its \`--rate\`. Retry later. |
| 503 \`no_leader\` | \`unverified\` | The node cannot verify the token. Try another node. |

Over HTTP, 401 and 403 have the \`WWW-Authenticate\` header of RFC 6750, with the error \`invalid_token\` or
\`insufficient_scope\`. A missing token gets no error code. The edge gateway sends the same header.

## Errors of the client and the command line

The [client](client.md) adds codes for failures that it detects itself. With \`--json\`, a command prints a node's error, or one
of these with its [exit code](commands.md#exit-codes):

${table(["code", "exit code"], exits)}
`;
}
