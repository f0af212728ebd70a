/** A `bun --preload` module that lowers the bounds on a restart, so that a few megabytes reach them. */
import { changeLimits } from "../engine/change-limits.ts";

changeLimits({ snapshotEveryBytes: 1024 * 1024, maxHeldSegments: 2, maxStartVerifiedBytes: 1024 * 1024 });
