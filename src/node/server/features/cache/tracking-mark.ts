import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Logger } from "../../../../core/kernel/logger.ts";
import type { TrackingMark } from "../../../engine/cache/cache-host.ts";
import { writeFileDurably } from "../../../io/disk/durable-file.ts";

const FILE = "has-lent";

/** Records that a near cache has used this node, as an empty file in the data directory (rule C8). */
export function trackingMarkIn(directory: string, log: Logger): TrackingMark {
  const path = join(directory, FILE);
  let hasWarned = false;
  const mark = {
    isSet: existsSync(path),
    set(): void {
      try {
        writeFileDurably(path, "");
        mark.isSet = true;
      } catch (error) {
        if (!hasWarned) log.warn({ error: String(error) }, `near caches get no copies until ${path} can be written`);
        hasWarned = true;
      }
    },
  };
  return mark;
}
