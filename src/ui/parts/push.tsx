import type { VNode } from "preact";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import { clockTime, count, exact } from "../format.ts";
import { Badge, Card, Name, Payload } from "./layout.tsx";

const STATES = {
  working: ["good", "Working"],
  throttled: ["warn", "Throttled"],
  down: ["bad", "Down"],
  failing: ["bad", "Failing"],
} as const;

/** Marks a queue that pushes its messages to an HTTP endpoint. */
export function PushBadge({ state }: { state: keyof typeof STATES | undefined }): VNode | null {
  if (state === undefined) return null;
  return state === "working" ? <Badge>Push</Badge> : <Badge tone={STATES[state][0]}>{`Push ${state}`}</Badge>;
}

/**
 * The card about a queue's push delivery to an HTTP endpoint. Renders nothing if the queue has none, or if the cluster
 * does not support push delivery.
 */
export function Push({ queue }: { queue: string }): VNode | null {
  const { caller } = useView();
  const push = useReading(() => caller.call("queues.push", { queue }, POLL), [queue]).value?.push;
  if (!push) return null;
  const [tone, label] = STATES[push.state];
  const failure = push.last_failure;
  return (
    <Card title="Push" note="Change it with mufakat queue push">
      <dl class="facts">
        <div>
          <dt>Target</dt>
          <dd>
            <Name text={push.target} />
          </dd>
        </div>
        <div>
          <dt>State</dt>
          <dd>
            <Badge tone={tone}>{label}</Badge> since {clockTime(push.since_ms)}
          </dd>
        </div>
        <div>
          <dt>Requests</dt>
          <dd>
            {count(push.in_flight)} of {count(push.concurrency)}, each for up to {exact(push.timeout_ms)}
          </dd>
        </div>
        {push.free_misses !== undefined && (
          <div>
            <dt>Free misses</dt>
            <dd>{count(push.free_misses)}</dd>
          </div>
        )}
        <div>
          <dt>Last failure</dt>
          <dd>
            {failure === null ? (
              "None"
            ) : (
              <>
                {clockTime(failure.at_ms)} <Payload text={failure.reason} />
              </>
            )}
          </dd>
        </div>
      </dl>
    </Card>
  );
}
