// Generated from src/kernel/limits.ts by `npm run openapi`. Do not edit.
export const limits = {
  maxNameBytes: 512,
  maxBodyBytes: 1048576,
  minTtlMs: 100,
  maxTtlMs: 86400000,
  maxWaitMs: 60000,
  maxDelayMs: 2592000000,
  maxExpiresMs: 2592000000,
  minVisibilityMs: 100,
  maxVisibilityMs: 43200000,
  maxReasonBytes: 1024,
  maxPublishMessages: 1000,
  minScheduleIntervalMs: 500,
  maxScheduleIntervalMs: 31536000000,
  minCacheTtlMs: 1,
  maxCacheTtlMs: 31536000000,
  maxNearCacheBytes: 4294967296,
  maxClientTimestamps: 4096,
  maxNodeClients: 65536,
  maxRetryMs: 300000,
  maxClientNameBytes: 128,
  maxClientWarnings: 200,
  maxShownName: 100,
  maxWorkerMessages: 1000,
  workerReportMs: 12000,
  maxUnconfirmedMessages: 100000,
  maxUnconfirmedBytes: 268435456,
  maxFillMs: 600000,
  maxRequestFrameBytes: 2097152,
  connectionIdleMs: 32000,
  waiterGraceMs: 2000,
};

/** The queue settings that are not durations. */
// oxfmt-ignore
export const countSettings: readonly string[] = [
  "maxDeliveries",
  "maxInFlight",
  "rateLimit",
];
