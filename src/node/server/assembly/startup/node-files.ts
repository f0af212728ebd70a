import type { AccessToken } from "../../../../core/control/access/table.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { firstTokenOf } from "../../plumbing/access/first-token.ts";
import type { NodeConfiguration } from "../configuration.ts";
import type { Reloaded } from "../running-node.ts";
import { type SqsKey, sqsKeyOf } from "../../features/sqs/key.ts";
import { ClientPort } from "../../plumbing/http/client-port.ts";
import { DAY_MS } from "../../plumbing/tls/expiry.ts";
import { NodeTls } from "../../plumbing/tls/node-tls.ts";

const REFRESH_MS = 1_000;

/**
 * The access file, the SQS key and the certificates of a node. A start and `serve --check` both read them through this
 * class.
 */
export class NodeFiles {
  readonly firstToken: AccessToken | undefined;
  readonly sqsKey: SqsKey | undefined;
  readonly tls: NodeTls | undefined;
  readonly clientPort: ClientPort;
  private readonly hasCaFile: boolean;
  /** When each present warning was last logged. */
  private warnedAtMs: ReadonlyMap<string, number> = new Map();

  /** Reads the files, and logs the warnings about them. @throws {StartError} */
  constructor(
    configuration: NodeConfiguration,
    private readonly log: Logger,
  ) {
    this.firstToken = configuration.security && firstTokenOf(configuration.security, log);
    this.sqsKey = configuration.security && sqsKeyOf(configuration.security, log);
    this.tls = NodeTls.open(configuration);
    this.clientPort = new ClientPort(configuration, this.tls);
    this.hasCaFile = configuration.security?.caFile !== undefined;
    this.warn(true, Date.now());
  }

  /**
   * Polls the certificate files for changes, because a file watcher misses the symbolic link that Kubernetes swaps.
   *
   * @returns a function that stops it
   */
  follow(): () => void {
    const timer = setInterval(() => this.refresh(false, Date.now()), REFRESH_MS);
    return () => clearInterval(timer);
  }

  /** Reads the certificate files again, even if they look unchanged. */
  reload(): Reloaded {
    const loaded = this.refresh(true, Date.now());
    const own = this.tls?.status();
    const { outside } = this.clientPort.status();
    const { caProblem } = this.clientPort;
    return {
      reloaded: truthyKeys({ tls: loaded.own, "client-cert": loaded.outside, ca: loaded.trusted && this.hasCaFile }),
      needsRestart: truthyKeys({ tls: own?.needsRestart, "client-cert": outside?.needsRestart }),
      failed: truthyKeys({ tls: own?.problem, "client-cert": outside?.problem, ca: caProblem }),
    };
  }

  /** Loads changed files, or all if `isForced`. @returns which it loaded */
  refresh(isForced: boolean, nowMs: number): Readonly<Record<"own" | "outside" | "trusted", boolean>> {
    const options = { log: this.log, isForced };
    const own = this.tls?.refresh(options) === true;
    const { outside, trusted } = this.clientPort.refresh(options);
    this.warn(own || outside || trusted, nowMs);
    return { own, outside, trusted };
  }

  /**
   * Logs a warning when it first applies, and then once a day. Reasons why clients may reject the certificate are
   * logged only for newly loaded files.
   */
  private warn(isLoaded: boolean, nowMs: number): void {
    if (isLoaded) for (const objection of this.clientPort.objections()) this.log.warn({}, objection);
    const warnedAtMs = new Map<string, number>();
    for (const warning of [...(this.tls?.warnings(nowMs) ?? []), ...this.clientPort.warnings(nowMs)]) {
      const lastMs = this.warnedAtMs.get(warning) ?? -Infinity;
      const isDue = Math.abs(nowMs - lastMs) >= DAY_MS;
      if (isDue) this.log.warn({}, warning);
      warnedAtMs.set(warning, isDue ? nowMs : lastMs);
    }
    this.warnedAtMs = warnedAtMs;
  }
}

function truthyKeys(facts: Readonly<Record<string, string | boolean | undefined>>): string[] {
  return Object.keys(facts).filter((name) => Boolean(facts[name]));
}
