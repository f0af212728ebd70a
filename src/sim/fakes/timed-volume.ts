import type { SyncTimes } from "../../node/engine/sync-times.ts";
import type { Volume } from "../../core/wal/volume.ts";

/** Measures a volume's sync latency, as a real node's I/O layer does. */
export function timedVolume(volume: Volume, syncTimes: SyncTimes, nowMs: () => number): Volume {
  return {
    list: () => volume.list(),
    size: (name) => volume.size(name),
    read: (name, offset, length) => volume.read(name, offset, length),
    write: (name, offset, bytes) => volume.write(name, offset, bytes),
    sync: (name, done) => {
      const startMs = nowMs();
      volume.sync(name, (error) => {
        if (error === undefined) syncTimes.observe(nowMs() - startMs);
        done(error);
      });
    },
    create: (name, size, done) => volume.create(name, size, done),
    remove: (name, done) => volume.remove(name, done),
  };
}
