/**
 * The process's memory. On Linux the runtime opens a file to read it, and throws while no descriptor is free. These
 * functions then repeat their last reading, since their callers run in timers and in the engine's loop.
 */
type Usage = Pick<NodeJS.MemoryUsage, "heapTotal" | "heapUsed">;

function orLastReading<Value>(read: () => Value, first: Value): () => Value {
  let last = first;
  return () => {
    try {
      last = read();
    } catch {
      // Every error is ignored, because it has no code that would identify a lack of descriptors.
    }
    return last;
  };
}

export const residentBytes: () => number = orLastReading(() => process.memoryUsage.rss(), 0);

export const heapUsage: () => Usage = orLastReading<Usage>(() => process.memoryUsage(), { heapTotal: 0, heapUsed: 0 });
