import { limits } from "../../../src/core/kernel/limits.ts";
import { libraryLimits } from "../../../src/library/limits.ts";
import { nodeLimits } from "../../../src/node/limits.ts";

type LimitName = keyof typeof limits | keyof typeof nodeLimits | keyof typeof libraryLimits;

/** Changes limits of any wing for the whole process, until the result is disposed. */
export function changeLimits(changes: Partial<Record<LimitName, number>>): Disposable {
  const stack = new DisposableStack();
  for (const [name, value] of Object.entries(changes)) {
    const wing = [limits, nodeLimits, libraryLimits].find((each) => name in each)!;
    stack.adopt(Reflect.get(wing, name), (before) => void Reflect.set(wing, name, before));
    Reflect.set(wing, name, value);
  }
  return stack;
}
