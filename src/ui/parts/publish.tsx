import type { VNode } from "preact";
import type { Caller } from "../../library/client/caller.ts";
import type { MufakatError } from "../../library/client/errors.ts";
import { limits } from "../../core/kernel/limits.ts";
import { Action } from "./actions.tsx";
import { DataField, typedJson } from "./data-field.tsx";
import type { Submission } from "./dialog.tsx";

export function Publish({ queue }: { queue: string }): VNode {
  const fields = (
    <div class="fields">
      <DataField />
      <label>
        Delay in seconds
        <input type="number" name="delay" min={0} max={limits.maxDelayMs / 1000} step="any" placeholder="0" />
      </label>
      <label>
        Priority, 0 to {limits.maxPriority}
        <input type="number" name="priority" min={0} max={limits.maxPriority} placeholder="0" />
      </label>
      <label>
        Group
        <input name="group" placeholder="none" autocapitalize="off" autocomplete="off" spellcheck={false} />
      </label>
    </div>
  );
  return (
    <Action
      label="Publish"
      subject={queue}
      needs="writer"
      consequence="Workers receive this message like any other."
      fields={fields}
      isKeyed
      run={(caller, submission) => publish(caller, queue, submission)}
    />
  );
}

async function publish(caller: Caller, queue: string, { form, idempotencyKey }: Submission): Promise<string> {
  const field = (name: string): string => form.get(name) as string;
  const input = {
    queue,
    data: typedJson(field("data")),
    delay: Number(field("delay")),
    priority: Number(field("priority")),
    group: field("group") || undefined,
    echo: false,
  };
  try {
    return `Published message ${(await caller.call("queues.publish", input, { idempotencyKey })).id}.`;
  } catch (error) {
    // The cluster has seen this key with different input, so an earlier attempt took effect although its reply was
    // lost.
    if ((error as MufakatError).details?.["header"] !== "Idempotency-Key") throw error;
    return "The message was published at an earlier attempt, without your later changes.";
  }
}
