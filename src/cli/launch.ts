// `main.ts` imports this module first, so that its settings are in place while the other modules load.
import { ignoresSignal } from "./support/process-signals.ts";

/** True in the executable: `deploy/build/executable.ts` sets it. */
declare const MUFAKAT_EXECUTABLE: boolean;

export const isExecutable: boolean = typeof MUFAKAT_EXECUTABLE === "boolean" && MUFAKAT_EXECUTABLE;

// `serve` and `up` reload on SIGHUP. Its default action would kill them before they subscribe, or while they exit.
if (["serve", "up"].includes(process.argv[2] ?? "") && !ignoresSignal("SIGHUP")) process.on("SIGHUP", () => {});

// Most code of the start runs only once, and compiling it took a third of the start's CPU time. Code that is really hot
// is still compiled meanwhile, after this many times more runs.
const STARTING_JIT_SCALE = 16;
const STARTING_MS = 1_000;
// `sim` computes without a pause, so the timer would not fire.
if (process.argv[2] !== "sim") {
  Bun.unsafe.setJITPolicy(STARTING_JIT_SCALE);
  setTimeout(() => Bun.unsafe.setJITPolicy(1), STARTING_MS).unref();
}
