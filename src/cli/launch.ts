// `main.ts` imports this module first, so that a restart does not load the other modules twice.
import { restartWithJitSettings } from "./jit-settings.ts";
import { ignoresSignal } from "./support/process-signals.ts";

/** True in the executable: `deploy/build/build.ts` sets it. */
declare const MUFAKAT_EXECUTABLE: boolean;

export const isExecutable: boolean = typeof MUFAKAT_EXECUTABLE === "boolean" && MUFAKAT_EXECUTABLE;

if (isExecutable && process.argv[2] === "serve") restartWithJitSettings();

// These commands reload on SIGHUP, so it must not end them while they load or exit either.
if (["serve", "up"].includes(process.argv[2] ?? "") && !ignoresSignal("SIGHUP")) process.on("SIGHUP", () => {});
