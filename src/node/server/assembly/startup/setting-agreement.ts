import { createHash } from "node:crypto";
import type { Logger } from "../../../../core/kernel/logger.ts";
import type { NodeConfiguration } from "../configuration.ts";

const DIGEST_BYTES = 2;

/**
 * Warns about peers that differ in a setting which must match on all nodes. Such peers are still admitted, so that a
 * rolling restart can change the setting.
 */
export class SettingAgreement {
  /**
   * A digest of each setting that must match, keyed by flag, as a query string. Peers of other releases compare them,
   * so their inputs must not change.
   */
  readonly own: string;
  private readonly told = new Map<string, string | undefined>();

  constructor(
    { cache, pushTo }: Pick<NodeConfiguration, "cache" | "pushTo">,
    private readonly log: Pick<Logger, "warn">,
  ) {
    const behind = cache?.behind;
    const origin = behind?.type === "url" ? withoutSecrets(behind.url) : behind?.type === "file" ? "file" : "";
    this.own = new URLSearchParams({
      "cache-store": digestOf(behind?.type === "redis" ? "redis" : "memory"),
      "cache-origin": digestOf(origin),
      "push-to": digestOf(pushTo?.canonicalText ?? ""),
    }).toString();
  }

  /**
   * Compares a peer's digests with this node's. It skips the settings that only one side announces.
   */
  heard(nodeId: string, digests: string | undefined): void {
    if (this.told.get(nodeId) === digests) return;
    this.told.set(nodeId, digests);
    const theirs = new URLSearchParams(digests);
    for (const [setting, digest] of new URLSearchParams(this.own)) {
      if (!theirs.has(setting) || theirs.get(setting) === digest) continue;
      this.log.warn(
        { peer: nodeId, setting },
        `${nodeId} has another --${setting} than this node: give all nodes the same value.`,
      );
    }
  }
}

/**
 * Strips the credentials and the query from a URL. They may differ between nodes, and a digest of them would help to
 * guess a password.
 */
function withoutSecrets(url: string): string {
  return url.replace(/[?#].*/, "").replace(/\/\/[^/]*@/, "//");
}

function digestOf(value: string): string {
  return createHash("sha256").update(value).digest().toString("hex", 0, DIGEST_BYTES);
}
