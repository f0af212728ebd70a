import type { z } from "zod";
import type { RankedRole } from "../core/control/roles.ts";
import type { ErrorCode } from "./errors.ts";
import type { JsonPlaces } from "./text/json-split.ts";

/**
 * Everything about an API operation that does not depend on a transport. The dispatcher uses it to admit and validate
 * requests, and it gives the handler its types. The OpenAPI document and the client's tables are generated from it. The
 * handler, the HTTP route and the command are written by hand: see docs/internals/adding-an-operation.md.
 *
 * `Fields` and `Reply` exist for {@link operation}, which checks a definition against its own schemas.
 */
export interface Operation<
  Input extends z.ZodType = z.ZodType,
  Output extends z.ZodType = z.ZodType,
  Fields = never,
  Reply = never,
> {
  /** `subsystem.verb` */
  readonly name: string;
  readonly summary: string;
  /** Accepts wire names with string or JSON values, and converts durations to integer ms. */
  readonly input: Input;
  readonly output: Output;
  /** Errors in addition to `bad_request`, `too_large`, `limit` and `internal`, which any operation can return. */
  readonly errors: readonly ErrorCode[];
  readonly access: Access<Fields>;
  readonly retry: Retry<Fields>;
  /**
   * The fields of the input and the reply that the audit log records when a request needs a role above writer. No other
   * field is recorded, so a new one cannot leak a secret or a message. `false` if no request is ever recorded.
   */
  readonly audit: false | readonly (FieldOf<Fields> | FieldOf<Reply>)[];
  /**
   * The operation may use the capacity that a node reserves under load (rule R9): `true` for keepalives and releases,
   * `renewals` if the handler checks `overload` and admits only renewals.
   */
  readonly reserved?: true | "renewals";
  /**
   * The request stores the client's data, so it is held back while the node's memory for such requests is used up. If
   * this is a function, it decides for each request, and gets the input before validation.
   */
  readonly stores?: true | ((input: unknown) => boolean);
  /**
   * Applied late, the request could overwrite a newer write: its client may have timed out and written again. A late
   * request is therefore refused (rule Q5). The handler must pass the context's `sender` on to the cache or with the
   * Raft command, because the change can also become late while it waits there.
   */
  readonly overwrites?: true | ((input: Fields) => boolean);
  /** A waiting acquire keeps its position among the waiters for a short grace period after its connection breaks. */
  readonly keepsPlace?: true;
  /** Where the input holds the client's own data, which every transport passes on byte for byte. */
  readonly payload?: Payload<FieldOf<Fields>>;
  /** The reply holds the client's own data as `JsonText`, which every transport sends byte for byte. */
  readonly returnsPayload?: true;
  /** A field of the reply that only repeats data for legacy clients. A client can decline it: see {@link minimal}. */
  readonly echo?: FieldOf<Reply>;
  /** The base64 fields of the input and of the reply that a binary frame may carry as raw bytes instead. */
  readonly attaches?: readonly [input: string, output: string];
}

export type Subsystem = "locks" | "queues" | "jobs" | "topics" | "stores" | "cache" | "rate-limits" | "ledger";

/** What a token needs for an operation. */
export type Access<Fields = never> = Scope<Fields> & {
  /** `none`: the operation needs no token. */
  readonly role: RankedRole | "none";
  /** A higher role that some inputs need. `what` is the subject of the sentence in the error message. */
  readonly raised?: { readonly role: RankedRole; readonly what: string; readonly when: (input: Fields) => boolean };
  /** Names in other subsystems that the grants must cover too. */
  readonly also?: readonly { readonly scope: Subsystem; readonly names: (input: Fields) => readonly string[] }[];
  /** A token with the role `backup` may use the operation too. */
  readonly forBackups?: true;
  /**
   * Exempts the operation from a token's rate limit. `renewals` exempts only its requests that renew or acknowledge.
   * With either value, the operation may also use the reserve on top of `maxTokenRequests`, the token's limit on
   * concurrent requests: see `admission.ts`.
   */
  readonly spared?: true | "renewals";
  /** Even a node with `--tokens accept` refuses a request without a token. */
  readonly alwaysNeedsToken?: true;
  /** The reply is large, so an address without a valid token is limited to `maxAddressPageRequests` per second. */
  readonly isPage?: true;
};

type Scope<Fields> =
  /** The token needs a grant in this subsystem, and its grants must cover all of `names`. */
  | { readonly scope: Exclude<Subsystem, "ledger">; readonly names: (input: Fields) => readonly string[] }
  /** `status` is open to every token, and `all` only to unrestricted ones. The ledger has no names. */
  | { readonly scope: "ledger" | "status" | "all"; readonly names?: undefined };

/** Return this in `names` to require a grant for the whole subsystem. No narrower grant matches a literal `*`. */
export const EVERY_NAME = "*";

/** What makes it safe to repeat a request whose outcome is unknown (rule Q1). */
type Retry<Fields> =
  /** The request changes nothing. */
  | "read"
  /** The request takes effect once for each `Idempotency-Key`. */
  | "key"
  /** The request takes effect once for each `request_id` in its input, or for each `Idempotency-Key`. */
  | ("request_id" extends FieldOf<Fields> ? "request_id" : never)
  /** The fields named here make a retry safe. An `Idempotency-Key` is refused, rather than silently ignored. */
  | { readonly insteadOfKey: string }
  /** A retry may take effect twice, so a client retries only if its caller allows that. */
  | "unsafe";

export type Payload<Field extends string = string> =
  /** This field is any JSON. Over HTTP it is the whole body. */
  | { readonly whole: Field }
  /** This field is any JSON. */
  | { readonly member: Field }
  /** This member of each element of the array `list` is any JSON. */
  | { readonly list: Field; readonly member: string }
  /** These members, at any depth, are any JSON. */
  | { readonly places: JsonPlaces }
  /** This field is bytes of any content type. Over HTTP it is the whole body. */
  | { readonly content: Field };

/** The field names of any variant of `Value`, or any string if the type is not known. */
type FieldOf<Value> = [Value] extends [never] ? string : Value extends unknown ? keyof Value & string : never;

/** The validated input that a handler receives. */
export type OperationInput<O extends Operation> = z.output<O["input"]>;
/** The handler's result, which is the body of the reply. */
export type OperationOutput<O extends Operation> = z.input<O["output"]>;

type Definition<Input extends z.ZodType, Output extends z.ZodType> = Omit<
  Operation<Input, Output, z.output<Input>, z.input<Output>>,
  "input" | "output"
> & { readonly input: () => Input; readonly output: () => Output };

/**
 * Defines an operation. The compiler checks its declarations against its schemas. Each schema is built on first use,
 * because building all of them would take much of a command's or a node's start.
 */
export function operation<Input extends z.ZodType, Output extends z.ZodType>({
  input,
  output,
  ...declarations
}: Definition<Input, Output>): Operation<Input, Output> {
  let builtInput: Input | undefined;
  let builtOutput: Output | undefined;
  // The dispatcher handles all operations through one type, so the cast erases the field names after they are checked.
  return {
    ...declarations,
    get input() {
      return (builtInput ??= input());
    },
    get output() {
      return (builtOutput ??= output());
    },
  } as unknown as Operation<Input, Output>;
}

/**
 * The reply without its echo, ready to be printed. A client asks for it with `Prefer: return=minimal` over HTTP, and
 * with the suffix `.minimal` after the operation's name over a WebSocket.
 */
export function minimal(output: unknown, echo: string): object {
  return { ...(output as object), [echo]: undefined };
}

/**
 * How long a validated input asks the node to wait, in ms. Every operation that waits uses one of the fields `timeout`
 * and `wait`.
 */
export function waitMsOf(input: unknown): number {
  const { timeout, wait } = input as { readonly timeout?: number; readonly wait?: number };
  return timeout ?? wait ?? 0;
}

/**
 * Whether a request asks the node to hold its reply until a message or a change arrives. Two operations may do so
 * without a `wait`: the poll of a near cache always waits, and an SQS receive uses its queue's default wait.
 */
export function isLongPoll({ name }: Operation, input: unknown): boolean {
  return (
    ((input as { readonly wait?: number }).wait ?? 0) > 0 || name === "cache.poll" || name === "sqs.ReceiveMessage"
  );
}

/** The errors of every read that goes through the control group. */
export const controlReadErrors = ["no_leader", "group_stopped", "disk_full"] as const;
export const controlWriteErrors = [...controlReadErrors, "outcome_unknown"] as const;
