import type { VNode } from "preact";
import { capability, supports } from "../../core/kernel/feature-level.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import type { Caller } from "../../library/client/caller.ts";
import { useView } from "../data/hooks.ts";
import { asSeen, type Job, jobVerbs, LET_PARENT_RUN } from "../data/items/jobs.ts";
import { shortName, visible } from "../format.ts";
import { Action } from "./actions.tsx";
import { compactTypedJson, DataField } from "./data-field.tsx";
import type { Submission } from "./dialog.tsx";
import { ItemActions } from "./items/verbs.tsx";

export function JobActions({ queue, job }: { queue: string; job: Job }): VNode {
  const { id, state } = job;
  const seen = asSeen(queue, job);
  const shared = { subject: `The job ${id} of ${queue}`, needs: "writer" } as const;
  const level = useView().figures.cluster.feature_level?.current ?? 0;
  const ending = supports(level, capability.finalCancellations)
    ? "The job fails and is not retried, even if it has attempts left."
    : "Until the cluster's upgrade is complete, a job with attempts left may run again.";
  const fields = (
    <div class="fields">
      <DataField json={job.data.text} />
      {(state === "failed" || state === "completed") && (
        <label class="identity">
          <input type="checkbox" name="retry" defaultChecked={state === "failed"} />{" "}
          {state === "failed" ? "Retry the job after saving" : "Run the completed job again after saving"}
        </label>
      )}
    </div>
  );
  return (
    <>
      <Action
        {...shared}
        label="Edit data"
        confirmLabel="Save"
        consequence="This replaces the job's data. An attempt that is under way keeps the old data."
        fields={fields}
        run={(caller, submission) => saveData(caller, queue, job, submission)}
      />
      {state === "delayed" && (
        <Action
          {...shared}
          label="Promote"
          consequence="The job's delay ends, and it runs as soon as a worker is free."
          run={async (caller) => `Promoted job ${shortName((await caller.call("jobs.promote", seen)).id, 100)}.`}
        />
      )}
      {state === "active" && (
        <Action
          {...shared}
          label="Cancel job"
          isDestructive
          consequence={`${ending} Its worker is asked to stop. A processor that ignores the abort signal runs to its end, and may still complete the job. A BullMQ worker gets that signal only with acceptCancellations(worker).`}
          run={async (caller) => {
            await caller.call("jobs.cancel", { ...seen, reason: "Cancelled in the dashboard" });
            return "Cancelled the job. Its worker has been asked to stop.";
          }}
        />
      )}
      <ItemActions source={{ queue, noun: "job", verbs: jobVerbs(queue) }} item={job} />
      {job.parent && state !== "active" && state !== "completed" && (
        <Action
          {...shared}
          label={LET_PARENT_RUN}
          isDestructive
          consequence="The job is deleted permanently, with its own children. Its parent stops waiting for it, and runs without its result."
          run={async (caller) => {
            await caller.call("jobs.remove", { ...seen, let_parent_run: true });
            return `Removed job ${shortName(id, 100)}.`;
          }}
        />
      )}
    </>
  );
}

async function saveData(caller: Caller, queue: string, job: Job, { form }: Submission): Promise<string> {
  const data = compactTypedJson(form.get("data") as string, "data");
  const { version } = await caller.call("jobs.setData", { ...asSeen(queue, job), data });
  if (!form.has("retry")) return "Saved the data.";
  return caller.call("jobs.retry", asSeen(queue, { ...job, version })).then(
    () => "Saved the data, and retried the job.",
    (error: unknown) => `Saved the data, but the retry failed: ${visible(messageOf(error))}`,
  );
}
