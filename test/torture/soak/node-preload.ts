/** Lets a node report its live memory. The compiled executable preloads this too. */
import { reportOnSignal } from "./report.ts";

if (Bun.isMainThread) reportOnSignal();
