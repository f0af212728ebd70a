import type { z } from "zod";

/**
 * Parses a node's reply, or a saved copy of one. It drops the fields that the schema lacks, at any depth, because a
 * later release may add some. The reply itself is not changed.
 */
export function parseReply<Reply>(schema: z.ZodType<Reply>, reply: unknown): z.ZodSafeParseResult<Reply> {
  return schema.safeParse(knownFields(schema, reply));
}

/** Drops the fields that the schema lacks, and leaves the others as they are, valid or not. */
export function knownFields<Reply>(schema: z.ZodType, reply: Reply): Reply {
  const unknown = unknownFields(schema.safeParse(reply).error?.issues ?? []);
  return unknown.length === 0 ? reply : (omitPaths(reply, unknown) as Reply);
}

type Path = readonly PropertyKey[];

function unknownFields(issues: readonly z.core.$ZodIssue[]): Path[] {
  return issues.flatMap((issue): Path[] => {
    if (issue.code === "unrecognized_keys") return issue.keys.map((key) => [...issue.path, key]);
    if (issue.code !== "invalid_union") return [];
    const fitting = issue.errors.find((option) => option.every((each) => unknownFields([each]).length > 0));
    return unknownFields(fitting ?? []).map((path) => [...issue.path, ...path]);
  });
}

/** Returns the value without the fields at `paths`. It copies only the objects and arrays along those paths. */
function omitPaths(value: unknown, paths: readonly Path[]): unknown {
  const below = Map.groupBy(paths, ([name]) => String(name));
  const kept = Object.entries(value as object).flatMap(([name, field]: [string, unknown]): [string, unknown][] => {
    const rest = below.get(name)?.map((path) => path.slice(1));
    if (rest === undefined) return [[name, field]];
    return rest.some((path) => path.length === 0) ? [] : [[name, omitPaths(field, rest)]];
  });
  return Array.isArray(value) ? kept.map(([, item]) => item) : Object.fromEntries(kept);
}
