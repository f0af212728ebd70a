import { z } from "zod";
import { limits } from "../core/kernel/limits.ts";
import { ROLES } from "../core/control/roles.ts";
import { duration, integer, text } from "./names.ts";
import { controlReadErrors, controlWriteErrors, operation } from "./operation.ts";

const Role = z.enum(ROLES, { error: "must be reader, writer, operator, admin or backup" });

const idError = "must be the 12 hex digits that `mufakat token ls` shows, not the token itself";
export const TokenId = z.string({ error: idError }).regex(/^[0-9a-f]{12}$/, { error: idError });

const labelError = `must be 1 to ${limits.maxTokenLabelBytes} letters, digits, dots, dashes or underscores`;
/** A label cannot have a slash, because a lock owner is stored as `LABEL/OWNER`. */
const Label = z
  .string({ error: labelError })
  .regex(new RegExp(`^[\\w.-]{1,${limits.maxTokenLabelBytes}}$`), { error: labelError });

const Grant = text(limits.maxGrantBytes)
  .regex(/^(?:(?:locks|queues|jobs|topics|stores|cache|rate-limits):(?:[^*]+\*?|\*)|(?:ledger|near-cache):\*)$/, {
    error:
      "must be locks:NAME, queues:NAME, jobs:PREFIX:NAME, topics:NAME, stores:NAME, cache:NAME, rate-limits:NAME, near-cache:* or ledger:*, where NAME may end in *, such as locks:billing.*",
  })
  .refine((grant) => !/^jobs:[^:*]+$/.test(grant), {
    error: ({ input }) =>
      `matches no job queue without the prefix: write jobs:bull:${String(input).slice("jobs:".length)} for BullMQ's default prefix`,
  });
const grantsError = `must be a list of 1 to ${limits.maxTokenGrants} grants; omit it for an unrestricted token`;

const TokenFacts = z.strictObject({
  id: z.string(),
  label: z.string(),
  role: Role,
  /** Null for an unrestricted token. */
  allow: z.array(z.string()).readonly().nullable(),
  rate: z.int().nullable(),
  created_at_ms: z.int(),
  expires_at_ms: z.int().nullable(),
});

export const createToken = operation({
  name: "tokens.create",
  summary: "Create a bearer token. Only this reply shows it.",
  input: () =>
    z
      .strictObject({
        role: Role,
        /** Names the service. Writers with the same label share their lock owners. Defaults to the token's id. */
        label: Label.optional(),
        allow: z
          .array(Grant, { error: grantsError })
          .min(1, { error: grantsError })
          .max(limits.maxTokenGrants, { error: grantsError })
          .optional(),
        expires: duration(1_000, limits.maxTokenLifeMs).optional(),
        /** Requests per second on each node. */
        rate: integer(1, limits.maxTokenRate).optional(),
      })
      .refine((input) => input.role !== "admin" || input.allow === undefined, {
        error: "cannot restrict an admin, which can create any token: use the role operator",
        path: ["allow"],
      })
      .refine((input) => input.role !== "backup" || input.allow === undefined, {
        error: "cannot restrict a backup token, because a backup holds the whole cluster",
        path: ["allow"],
      }),
  output: () => TokenFacts.extend({ token: z.string() }),
  errors: controlWriteErrors,
  access: { role: "admin", scope: "all", alwaysNeedsToken: true },
  retry: "unsafe",
  audit: ["role", "label", "allow", "rate", "id", "expires_at_ms"],
});

export const listTokens = operation({
  name: "tokens.list",
  summary: "List the tokens that are not revoked, oldest first, without their secrets.",
  input: () => z.strictObject({}),
  output: () => z.strictObject({ tokens: z.array(TokenFacts.extend({ expired: z.boolean() })).readonly() }),
  errors: controlReadErrors,
  access: { role: "admin", scope: "all", alwaysNeedsToken: true },
  retry: "read",
  audit: false,
  // An admin must be able to find and revoke the token that overloads the node.
  reserved: true,
});

export const revokeToken = operation({
  name: "tokens.revoke",
  summary: "Revoke a token, and wait until all reachable nodes refuse it.",
  input: () => z.strictObject({ id: TokenId }),
  output: () =>
    z.strictObject({
      status: z.literal("revoked"),
      id: z.string(),
      /** The nodes that have not confirmed the revocation. */
      unconfirmed: z.array(z.string()).readonly(),
    }),
  errors: ["not_found", ...controlWriteErrors],
  access: { role: "admin", scope: "all", spared: true, alwaysNeedsToken: true },
  retry: "unsafe",
  audit: ["id", "status", "unconfirmed"],
  reserved: true,
});
