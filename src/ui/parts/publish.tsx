import type { VNode } from "preact";
import type { Caller } from "../../library/client/caller.ts";
import { MufakatError } from "../../library/client/errors.ts";
import { RawJson } from "../../library/client/json.ts";
import { limits } from "../../core/kernel/limits.ts";
import { TextError } from "../../api/text/decode.ts";
import { readJson } from "../../api/text/json.ts";
import { bytes } from "../format.ts";
import { Action, type Submission } from "./actions.tsx";

export function Publish({ queue }: { queue: string }): VNode {
  const fields = (
    <div class="fields">
      <label class="wide">
        Data, as JSON
        <textarea
          name="data"
          rows={6}
          placeholder='{"order": 2041}'
          autocapitalize="off"
          spellcheck={false}
          autofocus
        />
      </label>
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
    data: messageData(field("data")),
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

/** Keeps the text as it was typed, because parsing would round large integers. @throws {MufakatError} */
export function messageData(typed: string): RawJson {
  const encoded = new TextEncoder().encode(typed);
  if (encoded.length > limits.maxBodyBytes)
    throw new MufakatError("too_large", `The data is larger than a message may be, ${bytes(limits.maxBodyBytes)}.`);
  try {
    return new RawJson(readJson(encoded).text.trim());
  } catch (error) {
    throw error instanceof TextError ? new MufakatError("bad_request", `The data ${error.message}.`) : error;
  }
}
