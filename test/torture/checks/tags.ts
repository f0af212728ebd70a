/** Rule C10, as the applications see it. */
import type { HistoryRecord } from "../history.ts";
import { greatestBefore } from "./greatest-before.ts";
import type { Violation } from "./violation.ts";

/** A value must not be built from older data than an invalidation had replaced before its read began. */
export function checkTags({ records }: { readonly records: readonly HistoryRecord[] }): Violation[] {
  const facts = records.flatMap((record) =>
    record.type === "tag" ? Object.entries(record.versions).map(([tag, version]) => ({ record, tag, version })) : [],
  );
  return [...Map.groupBy(facts, ({ tag }) => tag)].flatMap(([tag, own]) => {
    const latestBefore = greatestBefore(
      own.filter(({ record }) => record.event === "invalidated"),
      ({ record }) => record.to_us,
      ({ version }) => version,
    );
    return own.flatMap(({ record, version }) => {
      const latest = record.event === "invalidated" ? undefined : latestBefore(record.from_us);
      if (latest === undefined || latest.version <= version) return [];
      const what = `${record.key} has version ${version} of ${tag}, after the invalidation of version ${latest.version}`;
      return [{ rule: "C10 an invalidated entry never returns", what, records: [latest.record.n, record.n] }];
    });
  });
}
