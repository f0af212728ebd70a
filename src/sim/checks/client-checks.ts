import { Hash } from "../../core/kernel/hash.ts";
import type { ControlCommand, ControlResult } from "../../core/control/types.ts";
import type { LockMode } from "../../core/locks/types.ts";
import { check } from "./violation.ts";
import type { AppliedLog } from "./applied-log.ts";

/** The tokens that clients had seen for a lock or resource at one moment. */
interface Told {
  /** The highest fencing token of an exclusive grant, and that grant's holder. */
  readonly exclusive: number;
  readonly exclusiveHolder: string;
  /** The highest fencing token of a grant in any mode. */
  readonly any: number;
  /** The highest token that the fence of this name has acknowledged. */
  readonly fence: number;
}

const NOTHING: Told = { exclusive: 0, exclusiveHolder: "", any: 0, fence: 0 };

/** What clients had seen when a request was sent. The answer must not contradict it. */
export interface Invocation {
  /** The fencing tokens seen so far, by the name of the lock, semaphore slot or fenced resource. */
  readonly told: ReadonlyMap<string, Told>;
  readonly acknowledgedIndex: number;
}

/** A grant of a lock or of one semaphore slot. Slots are exclusive. */
interface Granted {
  readonly name: string;
  readonly mode: LockMode;
  readonly token: number;
  readonly principalId: string;
}

/**
 * Checks real-time order (rule H1): an answer must agree with every answer returned before its request was sent. Keeps
 * running maxima, so the cost of a check does not grow with the history.
 */
export class ClientChecks {
  private readonly told = new Map<string, Told>();
  /** The highest log index whose result a client has received. */
  private acknowledgedIndex = 0;
  private readonly hash = new Hash();
  acknowledged = 0;
  reads = 0;

  constructor(private readonly applied: Pick<AppliedLog<ControlResult, never>, "result" | "mustNotHappen">) {}

  /** Call when a request is first sent. Retries reuse the returned value. */
  invoke(command?: ControlCommand): Invocation {
    const told = new Map<string, Told>();
    for (const name of command === undefined ? [] : namesOf(command)) told.set(name, this.told.get(name) ?? NOTHING);
    return { told, acknowledgedIndex: this.acknowledgedIndex };
  }

  /** Checks a result that a client received. */
  answered(operation: number, command: ControlCommand, result: ControlResult, invocation: Invocation): void {
    this.acknowledged++;
    const first = this.applied.result(operation);
    check(first?.hash === this.hash.reset().value(result).finish(), "answers match the log", () => {
      return `${JSON.stringify(command)} returns ${JSON.stringify(result)}`;
    });
    this.acknowledgedIndex = Math.max(this.acknowledgedIndex, first?.index ?? 0);
    for (const grant of grantsOf(result)) this.granted(grant, invocation.told.get(grant.name) ?? NOTHING);
    if (command.type === "fence") {
      this.fenced(command.resource, command.token, result, invocation.told.get(command.resource) ?? NOTHING);
    }
  }

  /** Checks a read that passed its read barrier. */
  read(index: number, appliedIndex: number, invocation: Invocation): void {
    this.reads++;
    const fresh = index >= invocation.acknowledgedIndex && appliedIndex >= invocation.acknowledgedIndex;
    check(fresh, "R4 a read sees all acknowledged writes", () => {
      return `a read at index ${Math.min(index, appliedIndex)} began after ${invocation.acknowledgedIndex} was acknowledged`;
    });
  }

  /** Records a definite refusal: the operation must never be executed (rule Q2). */
  refused(operation: number): void {
    this.applied.mustNotHappen(operation);
  }

  private granted(grant: Granted, told: Told): void {
    const { name, token, mode, principalId } = grant;
    const bound = mode === "exclusive" ? told.any : told.exclusive;
    const own = token === told.exclusive && told.exclusiveHolder === principalId;
    const later = mode === "exclusive" ? token > bound || own || this.isOwnUpgrade(grant, told) : token > bound || own;
    check(later, "L2 later conflicting grants have larger tokens", () => {
      return `${principalId} gets ${name} ${mode} with token ${token}, but clients had already seen ${JSON.stringify(told)}`;
    });
    const now = this.told.get(name) ?? NOTHING;
    const higher = mode === "exclusive" && token > now.exclusive;
    this.told.set(name, {
      ...now,
      any: Math.max(now.any, token),
      ...(higher ? { exclusive: token, exclusiveHolder: principalId } : {}),
    });
  }

  /** Whether the highest token that clients have seen is this grant's own, from the same holder's exclusive hold. */
  private isOwnUpgrade({ token, principalId }: Granted, told: Told): boolean {
    return token === told.any && told.exclusive === token && told.exclusiveHolder === principalId;
  }

  private fenced(resource: string, token: number, result: ControlResult, told: Told): void {
    if (result.type === "fenceAccepted") {
      check(result.highest === token && token >= told.fence, "L3 a fence is a max-register", () => {
        return `${resource} accepts ${token} after ${told.fence} was accepted`;
      });
      const now = this.told.get(resource) ?? NOTHING;
      this.told.set(resource, { ...now, fence: Math.max(now.fence, token) });
    } else if (result.type === "error" && result.code === "stale_token") {
      check(result.highest > token && result.highest >= told.fence, "L3 a fence refuses smaller tokens only", () => {
        return `${resource} refuses ${token} for ${result.highest}, ${told.fence} was accepted`;
      });
    }
  }
}

function namesOf(command: ControlCommand): string[] {
  switch (command.type) {
    case "acquire":
      return [command.lock];
    case "acquireAll":
      return command.locks.map(({ lock }) => lock);
    case "acquirePermits":
      return Array.from({ length: command.limit }, (_, slot) => slotName(command.semaphore, slot));
    case "fence":
      return [command.resource];
    default:
      return [];
  }
}

function grantsOf(result: ControlResult): Granted[] {
  if (result.type === "permitsGranted") {
    const { semaphore, slots, fencingToken: token, principalId } = result;
    return slots.map((slot) => ({ name: slotName(semaphore, slot), mode: "exclusive", token, principalId }));
  }
  const grants = result.type === "granted" ? [result] : result.type === "grantedAll" ? result.grants : [];
  return grants.map(({ lock, mode, fencingToken, principalId }) => {
    return { name: lock, mode, token: fencingToken, principalId };
  });
}

function slotName(semaphore: string, slot: number): string {
  return `${semaphore}, slot ${slot}`;
}
