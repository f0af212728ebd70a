/** The part of a log entry that a state machine reads. */
export interface MachineEntry {
  readonly index: number;
  /** Raft's term, which also tells how often the group was lost and recovered. */
  readonly term?: number;
  readonly kind: "noop" | "command" | "time" | "configuration" | "feature" | "roster" | "point";
  readonly leaseTimeMs: number;
  readonly payload: Uint8Array;
}

/** Identifies an operation: a request, numbered by the node process (the *ingress*) that accepted it (rule Q1). */
export interface OperationId {
  /** Random for each process, 1…2⁵³−1. */
  readonly ingress: number;
  /** Increases from 1 within the ingress. */
  readonly sequence: number;
}

/** The payload of a command entry: a command and the fields that deduplicate it. */
export interface Envelope<Command> extends OperationId {
  /** The lowest sequence that the ingress has not yet seen applied. Lower ones are refused from now on. */
  readonly floor: number;
  /** The client's `Idempotency-Key`. */
  readonly idempotencyKey: string | undefined;
  readonly command: Command;
}

/** An operation that has passed deduplication and must be answered exactly once. */
export interface AdmittedOperation<Claim> extends OperationId {
  /** Set if the operation's result is to be stored under an idempotency key. */
  readonly key: Claim | undefined;
}

/** The effect of an entry on one operation. */
export interface Outcome<Result> extends OperationId {
  /** Absent if the operation now waits and a later entry will finish it. The ingress then stops proposing it. */
  readonly result?: Result;
}

/** The commands that `ReplicatedMachine` executes itself. Nodes issue them, not clients. */
export type CommonCommand =
  /** A new process of `node` starts to accept requests, and the previous one is retired (rules Q1, L7). */
  | { readonly type: "registerIngress"; readonly node: string }
  /** The operation's client has disconnected: end its wait, revoke its grant, or refuse it on arrival (rule L7). */
  | { readonly type: "cancel"; readonly ingress: number; readonly sequence: number };

export function isCommon(command: { readonly type: string }): command is CommonCommand {
  return command.type === "registerIngress" || command.type === "cancel";
}

/** How admission treats each of a subsystem's own command types. */
export type CommandTraits<Command extends { readonly type: string }> = Readonly<
  Record<
    Command["type"],
    {
      /** Whether an idempotency key applies. If not, a key in the envelope is ignored. */
      readonly keyed: boolean;
      /** See {@link isReserved}. */
      readonly reserved: boolean;
    }
  >
>;

/**
 * Whether the command may use the last tenth of each limit (rule R9). That tenth is reserved for commands that release
 * or renew something, because refusing those under load would create more load.
 */
export function isReserved<Command extends { readonly type: string }>(
  traits: CommandTraits<Command>,
  command: NoInfer<Command> | CommonCommand,
): boolean {
  return isCommon(command) || traits[command.type as Command["type"]].reserved;
}

/** The errors that every machine can return. Each means that the operation had no effect (rule Q2). */
export type Refusal =
  /** A `cancel` command ended the operation, or the node that proposed it has restarted. */
  | { readonly type: "error"; readonly code: "cancelled" }
  /**
   * The operation's sequence is too old to be deduplicated, or the process that proposed it is not registered. The
   * operation was not executed (rule Q1).
   */
  | { readonly type: "error"; readonly code: "stale_operation" }
  | { readonly type: "error"; readonly code: "idempotency_key_reused" }
  | { readonly type: "error"; readonly code: "limit"; readonly limit: string };

/** The results that `ReplicatedMachine` produces itself. */
export type CommonResult = { readonly type: "registered" } | { readonly type: "cancelled" } | Refusal;

export const CANCELLED: Refusal = { type: "error", code: "cancelled" };
export const STALE_OPERATION: Refusal = { type: "error", code: "stale_operation" };

/** @param limit the limit's name in `kernel/limits.ts` */
export function limitReached(limit: string): Refusal {
  return { type: "error", code: "limit", limit };
}
