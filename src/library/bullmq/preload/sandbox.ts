import { warnOnce } from "../../client/warnings.ts";
import type { BackendOptions } from "../options.ts";
import { type Handover, handoverVariables, handToNextThread } from "./handover.ts";
import { registerFile } from "./library-file.ts";
import { withPreload } from "./threads.ts";

/**
 * Makes a worker's sandboxes load `register` with the worker's cluster. Otherwise the queues that a sandboxed processor
 * creates would use Redis.
 *
 * @param options the worker's own copy. BullMQ reads its fork and thread options only if the processor is a file.
 * @param entry the URL of `mufakat/bullmq`, which an application's bundle may lack
 * @param handoverOf returns undefined if the sandboxes should keep BullMQ's default
 */
export function prepareSandboxes(
  options: BackendOptions,
  entry: string | undefined,
  handoverOf: () => Handover | undefined,
): void {
  const extenders = { workerForkOptions: extendForkOptions, workerThreadsOptions: extendThreadOptions };
  for (const name of ["workerForkOptions", "workerThreadsOptions"] as const) {
    let given = options[name] as StartOptions | undefined;
    Object.defineProperty(options, name, {
      configurable: true,
      // An application may log its worker's options, which must not show the token.
      enumerable: false,
      set: (value: StartOptions | undefined) => {
        given = value;
      },
      get() {
        const handover = handoverOf();
        const file = handover && findRegister(entry);
        return handover && file ? extenders[name](given, file, handover) : given;
      },
    });
  }
}

interface StartOptions {
  readonly execArgv?: readonly string[];
  readonly env?: object;
}

function findRegister(entry: string | undefined): string | undefined {
  const file = "Deno" in globalThis ? undefined : registerFile(entry);
  if (file !== undefined) return file;
  warnOnce(
    "in a bundle or under Deno, a sandboxed processor does not inherit the backend. If it creates queues, call setDefaultBackendFactory in its file too, or they use Redis.",
  );
  return undefined;
}

/** BullMQ reads `env` each time it starts a process, so a getter gives the process the current variables. */
function extendForkOptions(given: StartOptions | undefined, file: string, handover: Handover): object {
  return {
    ...given,
    execArgv: flagsWithPreload(given, file),
    get env() {
      return { ...(given?.env ?? process.env), ...handoverVariables(handover) };
    },
  };
}

/**
 * BullMQ reads `execArgv` just before it starts each thread. The getter hands over the settings at that moment, so the
 * thread gets the cluster of its own worker.
 */
function extendThreadOptions(given: StartOptions | undefined, file: string, handover: Handover): object {
  return {
    ...("Bun" in globalThis ? withPreload(given, file) : given),
    get execArgv() {
      handToNextThread(handover);
      return flagsWithPreload(given, file);
    },
  };
}

/**
 * These Node flags replace the ones that BullMQ would pass, so they too must give each sandbox's debugger a free port
 * (`=0`).
 */
function flagsWithPreload(given: StartOptions | undefined, file: string): string[] {
  const inherited = process.execArgv.map((flag) => flag.replace(/^(--inspect(?:-brk|-wait)?)(=.*)?$/, "$1=0"));
  return [...(given?.execArgv ?? inherited), "--require", file];
}
