/** A failed check. Ends the run. */
export class Violation extends Error {
  override name = "Violation";

  /**
   * @param rule the check's name, prefixed by its id in docs/internals/rules.md if it has one; tests that plant a fault
   * match on it
   * @param what the details
   */
  constructor(
    readonly rule: string,
    what: string,
  ) {
    super(`${rule}: ${what}`);
  }
}

/** @throws {Violation} when `condition` is false; `what` is built only then */
export function check(condition: boolean, rule: string, what: () => string): asserts condition {
  if (!condition) throw new Violation(rule, what());
}
