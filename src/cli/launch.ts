// `main.ts` imports this module first, so that the handler below is in place while the other modules load.
import { ignoresSignal } from "./support/process-signals.ts";

/** True in the executable: `deploy/build/executable.ts` sets it. */
declare const MUFAKAT_EXECUTABLE: boolean;

export const isExecutable: boolean = typeof MUFAKAT_EXECUTABLE === "boolean" && MUFAKAT_EXECUTABLE;

// `serve` and `up` reload on SIGHUP. Its default action would kill them before they subscribe, or while they exit.
if (["serve", "up"].includes(process.argv[2] ?? "") && !ignoresSignal("SIGHUP")) process.on("SIGHUP", () => {});
