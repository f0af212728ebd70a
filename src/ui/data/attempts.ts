import { MufakatError } from "../../library/client/errors.ts";
import { limits } from "../../core/kernel/limits.ts";

/** Tracks the attempts at an action that the user has confirmed. Only one runs at a time, and none after a success. */
export class Attempts {
  key: string = newKey();
  private isUnderWay = false;
  /** Set once an attempt may have taken effect. It stays set even if a later attempt is refused. */
  private isUncertain = false;

  /** @param isKeyed whether the action sends {@link key} */
  constructor(private readonly isKeyed: boolean) {}

  /** @returns whether an attempt may begin */
  begin(): boolean {
    if (this.isUnderWay) return false;
    return (this.isUnderWay = true);
  }

  failed(error: unknown): void {
    this.isUnderWay = false;
    this.isUncertain ||= !(error instanceof MufakatError && error.outcome === "definite");
    // Use a new idempotency key, because the cluster may have stored the refusal under the old one and would replay it.
    if (!this.isUncertain) this.key = newKey();
  }

  /** @param mayRepeat whether the user can still make another attempt with the same key */
  advice(mayRepeat: boolean): string {
    if (!this.isUncertain) return "Nothing was changed.";
    return this.isKeyed && mayRepeat
      ? `An attempt is unconfirmed. Repeat it here within ${limits.maxRetryMs / 60_000} minutes: it happens only once.`
      : "It may have taken effect: check before you repeat it.";
  }
}

/** `crypto.randomUUID` is missing on a page without TLS. */
function newKey(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join("-");
}
