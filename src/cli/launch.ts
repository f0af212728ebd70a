// `main.ts` imports this module first, so that the handler below is in place while the other modules load.
import { ignoresSignal } from "./support/process-signals.ts";

/** True in the executable: `deploy/build/executable.ts` sets it. */
declare const MUFAKAT_EXECUTABLE: boolean;

export const isExecutable: boolean = typeof MUFAKAT_EXECUTABLE === "boolean" && MUFAKAT_EXECUTABLE;

// These commands reload on SIGHUP, so it must not end them while they load or exit either.
if (["serve", "up"].includes(process.argv[2] ?? "") && !ignoresSignal("SIGHUP")) process.on("SIGHUP", () => {});
