// An interval schedule stores its interval as text in the `cron` field.

/** 1,500 → `@every 1.5s`. */
export function intervalText(intervalMs: number): string {
  return `@every ${intervalMs / 1000}s`;
}

/** @returns undefined for a cron expression */
export function intervalMsOf(cron: string): number | undefined {
  const intervalMs = Math.round(Number(/^@every ([\d.]+)s$/.exec(cron)?.[1]) * 1000);
  return intervalMs > 0 ? intervalMs : undefined;
}
