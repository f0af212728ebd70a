/** A `bun --preload` module that lowers the bounds on a restart, so that a few megabytes reach them. */
import { limits } from "../../../src/core/kernel/limits.ts";

const small = { snapshotEveryBytes: 1024 * 1024, maxHeldSegments: 2, maxStartVerifiedBytes: 1024 * 1024 };

for (const [name, value] of Object.entries(small)) Reflect.set(limits, name, value);
