import { join } from "node:path";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { systemClock } from "../../../io/clocks.ts";
import type { AccessGate } from "../../plumbing/access/gate.ts";
import type { BaseConfiguration } from "../../plumbing/base/configuration.ts";
import type { LedgerConfiguration } from "../ledger/genesis.ts";
import type { LedgerService } from "../ledger/ledger-service.ts";
import { Anchors } from "./anchors.ts";
import { AuditLog } from "./audit-log.ts";
import { AUDIT_FOLDER } from "./files.ts";
import { ledgerSigner, signerOf } from "./keys.ts";
import type { Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { Figure } from "../../plumbing/telemetry/exposition.ts";

/** The interval between retries of a failed write, and between ledger entries that record the log's last line. */
const TICK_MS = 2_000;

/** Starts the audit log. Only a node that checks tokens keeps one. */
export function openAudit(
  configuration: BaseConfiguration & LedgerConfiguration,
  access: AccessGate,
  ledger: LedgerService | undefined,
  log: Logger,
): Subsystem {
  const { nodeId, dataDirectory } = configuration;
  const options = { folder: join(dataDirectory, AUDIT_FOLDER), nodeId, signer: signerOf(configuration, log) };
  const audit = new AuditLog(options, log, () => systemClock.wallMs());
  const anchors = ledger && new Anchors(ledger, log);
  // A validator that has stopped signing must not record audit lines in the ledger, because those entries are signed
  // with its ledger key (rule P5).
  const isAnchoring = (): boolean => ledger?.host.replica.isSilent === false;
  access.observer = audit;
  const timer = setInterval(() => {
    // A rotation changes the key while the node runs.
    const keys = ledger?.keys;
    if (keys !== undefined) audit.useSigner(ledgerSigner(keys));
    audit.tick();
    if (isAnchoring()) void anchors?.follow(audit.head);
  }, TICK_MS);
  const unanchored = (): number => (anchors === undefined || !isAnchoring() ? 0 : audit.head.seq - anchors.seq);
  const figures = (): Figure[] => [
    ["mufakat_audit_sequence", "gauge", "Number of the last durable line of the audit log.", audit.head.seq],
    ["mufakat_audit_failing", "gauge", "1 while the audit log cannot be written, else 0.", Number(audit.isFailing)],
    [
      "mufakat_audit_damaged",
      "gauge",
      "1 if this process found its audit log edited or damaged, else 0.",
      Number(audit.isDamaged),
    ],
    [
      "mufakat_audit_lost_total",
      "counter",
      "Audit events dropped while the log could not be written.",
      audit.lostTotal,
    ],
    [
      "mufakat_audit_unanchored",
      "gauge",
      "Audit lines that wait for the ledger. 0 on a node that does not sign.",
      unanchored(),
    ],
  ];
  return {
    metrics: { figures },
    close() {
      clearInterval(timer);
      audit.close();
    },
  };
}
