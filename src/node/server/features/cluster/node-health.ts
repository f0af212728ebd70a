/** Tells the operator why this node is unhealthy (rule R10): in its status, its log and its metrics. */
import type { ReplicaId } from "../../../../core/raft/types.ts";
import { isProblem, type Problem, standings } from "../../../engine/health/health-rule.ts";
import type { HealthWatch } from "../../../engine/health/health-watch.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { seriesBy } from "../../plumbing/telemetry/exposition.ts";
import type { HealthProblem } from "../../plumbing/groups/control-group.ts";

type NameOf = (replica: ReplicaId) => string | undefined;

/** Returns undefined unless the node has a lasting problem. */
export function healthProblemOf({ problem: reason, facts }: HealthWatch, nameOf: NameOf): HealthProblem | undefined {
  if (reason === undefined) return undefined;
  const inMs = (us: number): string => `${Number((us / 1000).toPrecision(2))} ms`;
  const names = (replicas: readonly ReplicaId[]): string =>
    replicas.map((replica) => nameOf(replica) ?? `replica ${replica}`).join(", ");
  const messages: Record<Problem, string> = {
    slow_disk: `its disk takes ${inMs(facts.disk.medianSyncUs)} to sync, and the others' take ${inMs(facts.othersSyncUs)}`,
    cut_link: `its link to ${names(facts.cutOff)} is cut`,
    flapping: `its link to ${names(facts.flapping)} keeps falling silent, as with packet loss or pauses`,
    not_ready: "it is not ready; GET /readyz says why",
    full_disk: "its disk is full",
  };
  return { reason, message: messages[reason] };
}

export function openNodeHealth({ engine: { health }, group, log }: NodeContext): Subsystem {
  let logged: Problem | undefined;
  return {
    tick() {
      const { problem, report } = health;
      // A full disk and an unready node are logged elsewhere, so skip them here.
      const hasOwnLine = problem === "full_disk" || problem === "not_ready";
      if (problem !== undefined && !hasOwnLine && problem !== logged) {
        logged = problem;
        const why = healthProblemOf(health, (replica) => group.nodeIdOf(replica))?.message;
        log.warn({ reason: problem }, `this node is unhealthy and avoids leading: ${why}`);
      } else if (report.standing === "healthy" && logged !== undefined) {
        logged = undefined;
        log.info({}, "this node is healthy again");
      }
    },
    metrics: {
      text(page) {
        const values = standings.filter(isProblem).map((each) => [each, Number(each === health.problem)] as const);
        page.add(
          "mufakat_unfit_to_lead",
          "gauge",
          "1 for the reason why this node hands its leadership to healthier nodes, else 0.",
          seriesBy("reason", values),
        );
      },
    },
  };
}
