import { type AsyncHooks, runtime } from "./runtime.ts";
import { warn } from "./warnings.ts";

/**
 * Makes every call of a handler or callback start in the present `AsyncLocalStorage` context. If the function enters
 * another context, that affects neither its next call nor its caller.
 */
export function bindContext<Handler extends ((...args: never[]) => unknown) | undefined>(handler: Handler): Handler {
  const hooks = runtime.asyncHooks;
  if (typeof handler !== "function" || hooks === undefined) return handler;
  const home = capture(hooks);
  // In some runtimes, `enterWith` changes the captured context itself, so each call gets a copy.
  return ((...args: never[]) => home(() => capture(hooks)(() => handler(...args)))) as Handler;
}

/**
 * Calls the application's callback in a microtask, so that it cannot disturb the client by throwing or calling back.
 */
export function deferCallback<Args extends unknown[]>(callback: (...args: Args) => unknown): (...args: Args) => void {
  const bound = bindContext(callback);
  return (...args) => {
    Promise.resolve()
      .then(() => bound(...args))
      .catch((error: unknown) => warn("a callback failed:", error));
  };
}

function capture({ AsyncLocalStorage, AsyncResource }: AsyncHooks): (run: () => unknown) => unknown {
  // Prefer `AsyncResource`, because `AsyncLocalStorage.snapshot` takes about ten times as long under Node.
  if (AsyncResource === undefined) return AsyncLocalStorage.snapshot();
  const resource = new AsyncResource("mufakat");
  return (run) => resource.runInAsyncScope(run);
}
