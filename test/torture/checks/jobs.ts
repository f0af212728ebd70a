import type { HistoryRecord, JobRecord } from "../history.ts";
import type { Check, Violation } from "./violation.ts";

/** Every job that was confirmed or has run is completed in the end, and has its data. */
export const checkJobLoss: Check = ({ records }) => {
  // A truncated history does not show what the cluster has kept.
  if (records.at(-1)?.type !== "end") return [];
  return [...byJob(records)].flatMap(([id, own]) =>
    own.some(({ event }) => event === "kept")
      ? []
      : [jobViolation("confirmed jobs are never lost", `${id} is missing`, own)],
  );
};

/** The workers, the events and the final state agree on one run that completed the job, and name it once. */
export const checkJobCompletions: Check = ({ records }) =>
  [...byJob(records)].flatMap(([id, own]) => {
    const ends = own.filter(({ event }) => event !== "added" && event !== "ran");
    const isOnce =
      new Set(ends.map(({ run }) => run)).size <= 1 && new Set(ends.map(({ event }) => event)).size === ends.length;
    return isOnce ? [] : [jobViolation("a job completes once", `${id} completes more than once`, ends)];
  });

/** Each run of a parent starts after the runs that completed its children have ended. */
export const checkParents: Check = ({ records }) => {
  const jobs = byJob(records);
  return [...jobs.values()].flat().flatMap((parent) =>
    (parent.children ?? []).flatMap((id) => {
      const own = jobs.get(id) ?? [];
      const result = own.find(({ event }) => event === "kept")?.run;
      const child = own.find(({ event, run }) => event === "ran" && run === result);
      if (child === undefined || child.to_us <= (parent.from_us ?? 0)) return [];
      return [
        jobViolation("a parent starts after its children", `${parent.id} starts before ${id} ends`, [parent, child]),
      ];
    }),
  );
};

function byJob(records: readonly HistoryRecord[]): Map<string, JobRecord[]> {
  return Map.groupBy(
    records.filter((record) => record.type === "job"),
    ({ id }) => id,
  );
}

function jobViolation(rule: string, what: string, proof: readonly JobRecord[]): Violation {
  return { rule, what, records: proof.map(({ n }) => n) };
}
