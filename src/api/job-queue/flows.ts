/** Flows: trees of jobs in which each parent waits for its children. */
import { z } from "zod";
import { splitQueueKey } from "../../core/jobs/fields.ts";
import { limits } from "../../core/kernel/limits.ts";
import { operation } from "../operation.ts";
import { numbered } from "../queues/fields.ts";
import type { JsonPlaces } from "../text/json-split.ts";
import { jobChange, JobQueueName } from "./fields.ts";
import { added, newJobInputs, type NewJobInput } from "./jobs.ts";

/** As in BullMQ, the jobs of a flow have no `deduplication`. */
const { deduplication: _, ...flowJobInputs } = newJobInputs;

const FAILURE_EFFECTS = ["wait", "fail", "ignore", "remove", "continue"] as const;
export type FailureEffect = (typeof FAILURE_EFFECTS)[number];

function childrenOf<Child extends z.ZodType>(child: Child) {
  const error = `must be a list of fewer than ${limits.maxFlowJobs} jobs`;
  return z
    .array(child, { error })
    .max(limits.maxFlowJobs - 1, { error })
    .optional();
}

/** It leaves its own children to {@link flatten}, because a recursive schema could not limit the depth. */
const Child = z.strictObject({
  /** The default is the parent's queue. All queues of a flow have the prefix of its root. */
  queue: JobQueueName.in.optional(),
  ...flowJobInputs,
  /**
   * What the parent does once this child has failed its last attempt: `wait` until it is retried, `fail` too, `ignore`
   * it, `remove` it from its children, or `continue` at once without waiting for the others.
   */
  on_failure: z.enum(FAILURE_EFFECTS, { error: `must be one of ${FAILURE_EFFECTS.join(", ")}` }).default("wait"),
  children: childrenOf(z.looseObject({}).meta({ description: "A child, with the same fields as its parent" })),
});

const Root = z.strictObject({ queue: JobQueueName, ...flowJobInputs, children: childrenOf(Child), ...numbered });

export interface FlowJob {
  /** `PREFIX:NAME` */
  readonly queue: string;
  readonly input: NewJobInput;
  /** The job's place in the request, such as `["children", 2]`. */
  readonly path: readonly (string | number)[];
  readonly hasChildren: boolean;
  /** The parent's index among the flow's jobs. */
  readonly parent?: { readonly index: number; readonly onFailure: FailureEffect };
}

/** Lists the jobs depth first, each parent before its children. It stops at the first invalid one. */
function flatten(
  { queue, children = [], ...input }: Omit<z.output<typeof Root>, "request_id">,
  context: z.RefinementCtx,
): FlowJob[] {
  const { prefix } = splitQueueKey(queue);
  const jobs: FlowJob[] = [{ queue, input, path: [], hasChildren: children.length > 0 }];
  const keys = new Set([`${queue}:${input.id ?? ""}`]);
  const refuse = (path: readonly PropertyKey[], message: string): false => {
    context.issues.push({ code: "custom", path: [...path], message, input: undefined });
    return false;
  };
  const visit = (child: z.output<typeof Child>, parent: FlowJob, index: number, path: FlowJob["path"]): boolean => {
    const { queue: name = parent.queue, on_failure: onFailure, children: below = [], ...own } = child;
    const key = name.includes(":") ? name : `${prefix}:${name}`;
    if (splitQueueKey(key).prefix !== prefix)
      return refuse([...path, "queue"], "must have the prefix of the root's queue");
    if (own.id !== undefined && keys.has(`${key}:${own.id}`))
      return refuse([...path, "id"], "occurs twice in the flow");
    if (jobs.length === limits.maxFlowJobs)
      return refuse(["children"], `a flow has at most ${limits.maxFlowJobs} jobs`);
    if (path.length / 2 === limits.maxFlowDepth)
      return refuse(["children"], `a flow has at most ${limits.maxFlowDepth} levels`);
    keys.add(`${key}:${own.id ?? ""}`);
    const job = { queue: key, input: own, path, hasChildren: below.length > 0, parent: { index, onFailure } };
    const jobIndex = jobs.push(job) - 1;
    return below.every((given, at) => {
      const place = [...path, "children", at];
      const { data, error } = Child.safeParse(withoutNulls(given));
      for (const issue of error?.issues ?? []) {
        context.issues.push({ ...issue, path: [...place, ...issue.path], input: undefined });
      }
      return data !== undefined && visit(data, job, jobIndex, place);
    });
  };
  children.every((child, at) => visit(child, jobs[0] as FlowJob, 0, ["children", at]));
  return jobs;
}

/** The dispatcher drops null fields only where one pass of validation finds them, and a pass stops at the first job. */
function withoutNulls(fields: object): object {
  return Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]: [string, unknown]) => {
      if (value === null) return [];
      return [
        [
          name,
          typeof value === "object" && Object.getPrototypeOf(value) === Object.prototype ? withoutNulls(value) : value,
        ],
      ];
    }),
  );
}

function placesOf(levels: number): JsonPlaces {
  return levels === 1 ? { data: true } : { data: true, children: placesOf(levels - 1) };
}

export const addFlow = operation({
  ...jobChange,
  name: "jobs.addFlow",
  summary: "Add a job that waits for its `children`, which may have children too: all of them, or none.",
  input: () =>
    Root.transform(({ request_id, ...root }, context) => ({
      queue: root.queue,
      jobs: flatten(root, context),
      request_id,
    })),
  output: () =>
    z.strictObject({
      ...added,
      id: z.string(),
      /** A job with the root's id exists, so nothing was added. */
      duplicate: z.boolean(),
      /** The ids of the added jobs, depth first, beginning with the root's. */
      ids: z.array(z.string()).readonly(),
    }),
  errors: ["wrong_job_state", ...jobChange.errors],
  access: { ...jobChange.access, names: ({ jobs }) => [...new Set(jobs.map(({ queue }) => queue))] },
  stores: true,
  payload: { places: placesOf(limits.maxFlowDepth) },
});
