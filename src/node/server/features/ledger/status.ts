import type { ledgerStatus } from "../../../../api/ledger/operations.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import { suspicionReasons } from "../../../../core/pbft/suspicions.ts";
import type { LedgerService } from "./ledger-service.ts";

export function statusOf(service: LedgerService): OperationOutput<typeof ledgerStatus> {
  const { host, texts, validators } = service;
  const { replica, settings, sequence, reachable } = host;
  const { self, validators: nodes, realm } = settings;
  const { count, faults, quorum } = validators;
  const lost = host.peers.lost.length + Number(replica.isSilent && host.term.isMember);
  const suspicions = Object.fromEntries(
    nodes.flatMap((node, place) => {
      const counted = replica.suspicions.of(place);
      const reasons = suspicionReasons.flatMap((reason) => {
        const times = counted.get(reason);
        return times === undefined ? [] : [[reason, times] as const];
      });
      return reasons.length === 0 ? [] : [[node, Object.fromEntries(reasons)] as const];
    }),
  );
  return {
    node_id: settings.node,
    view: replica.view,
    sequence,
    primary: texts.nameOf(replica.primary),
    is_primary: replica.primary === self,
    f: faults,
    quorum_size: quorum,
    last_executed: sequence,
    executed_count: sequence,
    byzantine_nodes: [...replica.evidence.keys()].map((place) => texts.nameOf(place)),
    suspicious_nodes: Object.fromEntries(
      Object.entries(suspicions).map(([node, reasons]) => [node, Object.values(reasons).reduce((a, b) => a + b, 0)]),
    ),
    suspicions,
    validators: nodes,
    reachable,
    tolerated_silent: Math.max(0, count - lost - quorum),
    changing_view: replica.isChanging,
    batch: replica.executed,
    checkpoint: replica.checkpoint?.batch ?? 0,
    signs: !replica.isSilent,
    cluster_id: realm.clusterId,
    notices: noticesOf(service),
  };
}

function noticesOf({ host, texts, validators, isClosed, whySilent }: LedgerService): string[] {
  const { replica, reachable, settings, peers } = host;
  const { faults, quorum } = validators;
  const notices = whySilent === undefined ? [] : [whySilent];
  if (isClosed) return notices;
  const { length } = settings.validators;
  if (faults === 0) notices.push(`With ${length} validators no Byzantine fault is tolerated: tolerating one takes 4.`);
  if (replica.evidence.size > faults)
    notices.push("More validators have equivocated than the ledger tolerates: do not trust entries since then.");
  if (reachable < quorum)
    notices.push(`The ledger is stalled: it needs ${quorum} validators that sign but can reach only ${reachable}.`);
  for (const place of peers.silent)
    notices.push(`${texts.nameOf(place)} has stopped signing, and counts towards no quorum.`);
  return notices;
}
