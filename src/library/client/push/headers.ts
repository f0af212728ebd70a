/** The headers of a push besides those of Standard Webhooks. docs/reference/push.md describes them. */
export const pushHeaders = {
  queue: "mufakat-queue",
  attempt: "mufakat-attempt",
  failures: "mufakat-failures",
  lastAttempt: "mufakat-last-attempt",
  group: "mufakat-group",
  topic: "mufakat-topic",
  key: "mufakat-key",
  priority: "mufakat-priority",
  publishedAtMs: "mufakat-published-at-ms",
  ackToken: "mufakat-ack-token",
  timeoutMs: "mufakat-timeout-ms",
  /** `deadLetter` and `retryInMs` are response headers. */
  deadLetter: "mufakat-dead-letter",
  retryInMs: "mufakat-retry-in-ms",
} as const;
