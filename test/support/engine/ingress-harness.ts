import {
  type AttemptResult,
  Ingress,
  type OperationOptions,
  type Proposal,
  type ProposalRefusal,
} from "../../../src/node/engine/consensus/ingress.ts";

interface Envelope {
  readonly sequence: number;
  readonly floor: number;
  readonly command: string;
}

/** Records the results of one submitted operation. */
interface Ticket {
  readonly sequence: number | undefined;
  readonly ends: string[];
}

/** An ingress with a scripted leader and a manual clock. */
export class IngressHarness {
  nowMs = 0;
  /** Everything proposed, decoded, in order. */
  readonly proposed: (Envelope & { attempt: number; reserved: boolean })[] = [];
  answer: AttemptResult = "sent";
  readonly ingress = new Ingress<string, string>(77, {
    encode: (envelope) => new TextEncoder().encode(JSON.stringify(envelope)),
    register: "register",
    cancel: (_ingress, sequence) => `cancel ${sequence}`,
    isStale: (result) => result === "stale",
  });

  submit(command: string, options: OperationOptions = {}): Ticket {
    const ends: string[] = [];
    const sequence = this.ingress.submit(command, this.nowMs, options, (end) => {
      ends.push("result" in end ? end.result : end.failure);
    });
    return { sequence, ends };
  }

  /** @returns the commands proposed */
  pump(): string[] {
    const before = this.proposed.length;
    this.ingress.pump(this.nowMs, (operation: Proposal) => {
      const envelope = JSON.parse(new TextDecoder().decode(operation.payload)) as Envelope;
      this.proposed.push({ ...envelope, attempt: operation.attempt, reserved: operation.reserved });
      return this.answer;
    });
    return this.proposed.slice(before).map(({ command }) => command);
  }

  apply(sequence: number | undefined, result?: string): void {
    this.ingress.outcome(sequence ?? 0, result);
  }

  register(): void {
    this.pump();
    this.apply(this.proposed.at(-1)?.sequence, "registered");
  }

  /** Advances the clock. A leader is reachable unless `options` says otherwise. */
  pass(ms: number, options: { leader: boolean } = { leader: true }): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += 10;
      this.ingress.sweep(this.nowMs);
      if (options.leader) this.pump();
    }
  }

  refuse(reason: ProposalRefusal, attempts = this.proposed.slice(-1)): void {
    this.ingress.refused(attempts, reason, this.nowMs);
  }
}

export function registeredHarness(): IngressHarness {
  const harness = new IngressHarness();
  harness.register();
  return harness;
}
