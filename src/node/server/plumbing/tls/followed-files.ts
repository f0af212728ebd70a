import { statSync } from "node:fs";
import { STANDARD_STREAM } from "../../../../api/text/read-file.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";

export interface RefreshOptions {
  readonly log: Pick<Logger, "info" | "warn">;
  /** Reads the files even if they look unchanged. */
  readonly isForced?: boolean;
}

/**
 * What a running node reads from files that may be replaced. It keeps the last good content if they become unusable.
 */
export class FollowedFiles<Content> {
  latest: Content;
  /** Why the present content of the files was not loaded. */
  problem: string | undefined;
  private stamp: string | undefined;

  /**
   * @param what names the content in the log
   * @throws what `read` throws
   */
  constructor(
    private readonly what: string,
    private readonly paths: readonly string[],
    private readonly read: () => Content,
  ) {
    this.stamp = stampOf(...paths);
    this.latest = read();
  }

  /** @returns whether it loaded the files */
  refresh({ log, isForced = false }: RefreshOptions): boolean {
    const stamp = stampOf(...this.paths);
    if (stamp === undefined) return false;
    const isChanged = stamp !== this.stamp;
    const hadProblem = this.problem !== undefined;
    // Read unchanged files again after a problem, because a certificate that is not valid yet becomes usable in time.
    if (!isChanged && !hadProblem && !isForced) return false;
    this.stamp = stamp;
    try {
      this.latest = this.read();
    } catch (error) {
      this.problem = messageOf(error);
      if (isChanged || isForced) log.warn({}, `keeping the former ${this.what}: ${this.problem}`);
      return false;
    }
    this.problem = undefined;
    if (isChanged || hadProblem) log.info({ files: this.paths }, `loaded the changed ${this.what} file`);
    return true;
  }
}

/**
 * Returns a fingerprint that changes with the content or mode of any of the files. Undefined if one of them is a pipe,
 * which cannot be read again.
 */
export function stampOf(...paths: readonly string[]): string | undefined {
  const stamps = paths.map((path) => {
    if (path === STANDARD_STREAM) return undefined;
    try {
      const file = statSync(path);
      return file.isFile() ? [file.ino, file.size, file.mode, file.ctimeMs].join() : undefined;
    } catch {
      return "missing";
    }
  });
  return stamps.includes(undefined) ? undefined : stamps.join(" ");
}
