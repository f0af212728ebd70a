/** The controls that change the limits of queues, job queues and topics. */
import type { VNode } from "preact";
import { isGranted } from "../../api/text/grants.ts";
import { jobCommands } from "../../core/jobs/batch.ts";
import { splitQueueKey } from "../../core/jobs/fields.ts";
import { jobResult } from "../../core/jobs/results.ts";
import { limits } from "../../core/kernel/limits.ts";
import { decode, encode } from "../../core/machine/variants.ts";
import type { Caller } from "../../library/client/caller.ts";
import type { Output } from "../../library/client/operations.ts";
import { POLL } from "../data/feed.ts";
import { useInterval, useLastValue, useReading, useView } from "../data/hooks.ts";
import type { Role } from "../data/items/source.ts";
import type { Subsystem } from "../data/rights.ts";
import { Action } from "./actions.tsx";

const MIB = 2 ** 20;
const SLOW_POLL_MS = 5_000;

interface Field {
  readonly label: string;
  readonly value: number;
  readonly range: readonly [min: number, max: number];
  /** The size of the label's unit, such as 1,000 for a value in ms that is shown in seconds. */
  readonly unit?: number;
}

interface FormProps<Name extends string> {
  readonly label: string;
  readonly subject: string;
  readonly grant: readonly [subsystem: Subsystem, name: string];
  readonly needs: Role;
  readonly consequence: string;
  readonly fields: Readonly<Record<Name, Field>>;
  /** Gets only the values that the user has changed, so that a colleague's change to another one survives. */
  readonly save: (caller: Caller, changes: Partial<Record<Name, number>>) => Promise<unknown>;
}

function LimitsForm<Name extends string>({ fields, save, grant, ...text }: FormProps<Name>): VNode {
  const entries = Object.entries<Field>(fields);
  const shown = ({ value, unit = 1 }: Field): number =>
    Number((value / unit).toFixed(3)) || Number((value / unit).toPrecision(1));
  const input = ([name, field]: [string, Field]): VNode => {
    const { label, range, unit = 1 } = field;
    const bounds = { min: range[0] / unit, max: range[1] / unit, step: unit === 1 ? 1 : "any" };
    return (
      <label key={name}>
        {label}
        <input type="number" name={name} defaultValue={String(shown(field))} required {...bounds} />
      </label>
    );
  };
  const run = async (caller: Caller, form: FormData): Promise<string> => {
    const changes = entries.flatMap(([name, field]) => {
      const typed = Number(form.get(name));
      return typed === shown(field) ? [] : [[name, Math.round(typed * (field.unit ?? 1))]];
    });
    if (changes.length === 0) return "Nothing was changed.";
    await save(caller, Object.fromEntries(changes) as Partial<Record<Name, number>>);
    return "Changed the limits.";
  };
  return (
    <Action
      {...text}
      needsGrant={grant}
      confirmLabel="Save"
      fields={<div class="fields limits">{entries.map(input)}</div>}
      run={(caller, { form }) => run(caller, form)}
    />
  );
}

function seconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1000;
}

/** Reads a queue's settings, and its statistics: only they show the size limits in force, which may be the defaults. */
export function readQueueLimits(
  caller: Caller,
  queue: string,
): Promise<[Output<"queues.settings">, Output<"queues.stats">]> {
  return Promise.all([caller.call("queues.settings", { queue }, POLL), caller.call("queues.stats", { queue }, POLL)]);
}

interface LimitsProps {
  readonly name: string;
  readonly label?: string;
}

/** Reads what a form starts with. @returns undefined without the grant, and until the first reply */
function useLimits<Value>(
  subsystem: Subsystem,
  name: string,
  read: (caller: Caller) => Promise<Value>,
): Value | undefined {
  const { caller, token } = useView();
  const readIfGranted = async (): Promise<Value | undefined> =>
    isGranted(token, subsystem, name) ? read(caller) : undefined;
  return useLastValue(useReading(readIfGranted, [subsystem, name], useInterval(SLOW_POLL_MS)));
}

export function QueueLimits({ name: queue, label = "Change limits" }: LimitsProps): VNode | null {
  const found = useLimits("queues", queue, (caller) => readQueueLimits(caller, queue));
  if (found === undefined) return null;
  const [settings, { max_messages: messages = 0, max_bytes: bytes = 0 }] = found;
  return (
    <LimitsForm
      label={label}
      subject={queue}
      grant={["queues", queue]}
      needs="writer"
      consequence="No message is deleted. 0 means no limit, or for the first two, the cluster's default."
      fields={{
        max_messages: { label: "Messages", value: messages, range: [0, limits.maxMessages] },
        max_bytes: { label: "Size in MiB", value: bytes, range: [0, limits.maxQueuedBytes], unit: MIB },
        max_in_flight: { label: "Messages in flight", value: settings.max_in_flight, range: [0, limits.maxInFlight] },
        max_deliveries: {
          label: "Failures until dead",
          value: settings.max_deliveries,
          range: [0, limits.maxDeliveries],
        },
        rate_limit: { label: "Deliveries per interval", value: settings.rate_limit, range: [0, limits.maxRate] },
        rate_interval: {
          label: "Interval in seconds",
          value: settings.rate_interval_ms,
          range: [1, limits.maxRateIntervalMs],
          unit: 1000,
        },
      }}
      save={(caller, changes) =>
        caller.call("queues.configure", { queue, ...changes, rate_interval: seconds(changes.rate_interval) })
      }
    />
  );
}

export function TopicLimits({ name: topic, label = "Change limits" }: LimitsProps): VNode | null {
  const stats = useLimits("topics", topic, (caller) => caller.call("topics.stats", { topic }, POLL));
  if (stats === undefined) return null;
  return (
    <LimitsForm
      label={label}
      subject={topic}
      grant={["topics", topic]}
      needs="writer"
      consequence="Raising a limit loses nothing. Lowering one drops old events that listeners could still read, but no backlog."
      fields={{
        max_bytes: {
          label: "Size in MiB",
          value: stats.max_bytes,
          range: [limits.minTopicBytes, limits.maxTopicBytes],
          unit: MIB,
        },
        retention: {
          label: "Retention in seconds",
          value: stats.retention_ms,
          range: [limits.minTopicRetentionMs, limits.maxTopicRetentionMs],
          unit: 1000,
        },
        dedupe_window: {
          label: "Dedupe window in seconds",
          value: stats.dedupe_window_ms ?? 0,
          range: [0, limits.maxDedupeWindowMs],
          unit: 1000,
        },
      }}
      save={(caller, { max_bytes, retention, dedupe_window: window }) =>
        caller.call("topics.configure", {
          topic,
          max_bytes,
          retention: seconds(retention),
          dedupe_window: seconds(window),
        })
      }
    />
  );
}

export function JobSizeLimit({ name: queue, label = "Change size limit" }: LimitsProps): VNode | null {
  const bound = useLimits("jobs", queue, (caller) => caller.call("jobs.bound", {}, POLL));
  if (bound === undefined) return null;
  return (
    <LimitsForm
      label={label}
      subject="All job queues"
      grant={["jobs", "*"]}
      needs="operator"
      consequence="This one limit applies to each job queue. No job is deleted. 0 means no limit."
      fields={{
        max_bytes: { label: "Size in MiB", value: bound.max_bytes, range: [0, limits.maxKeptJobBytes], unit: MIB },
      }}
      save={(caller, { max_bytes = bound.max_bytes }) => caller.call("jobs.setBound", { max_bytes })}
    />
  );
}

type JobCommand = Parameters<typeof jobCommands.write>[1][number];

/** Only BullMQ's own commands change these limits, so the page sends what `mufakat/bullmq` would. */
async function runJobCommand(caller: Caller, key: string, command: (queue: string) => JobCommand): Promise<void> {
  const { prefix, queue } = splitQueueKey(key);
  const commands = btoa(String.fromCharCode(...encode(jobCommands, [command(queue)])));
  const { results } = await caller.call("jobs.execute", { key_prefix: prefix, commands });
  const result = decode(
    jobResult,
    Uint8Array.from(atob(results), (character) => character.charCodeAt(0)),
  );
  if (result.type !== "count")
    throw new Error("The queue has refused the change, because it is at a limit of its shard.");
}

export function JobPaceLimits({ stats }: { stats: Output<"jobs.stats"> }): VNode {
  const { queue: key, concurrency = 0, rate_limit: rate } = stats;
  const { max = 0, duration_ms: durationMs = 1000 } = rate ?? {};
  const save = (caller: Caller, changes: { concurrency?: number; max?: number; duration?: number }): Promise<void> => {
    // A rate limit needs both of its fields, and a field without a value is removed.
    const wanted = { max: changes.max ?? max, duration: changes.duration ?? durationMs };
    const isRateChanged = (changes.max ?? changes.duration) !== undefined;
    const values = { ...changes, ...(isRateChanged && (wanted.max > 0 ? wanted : { max: 0, duration: 0 })) };
    const fields = Object.entries(values).map(([name, value]) => ({
      name,
      value: value > 0 ? String(value) : undefined,
    }));
    return runJobCommand(caller, key, (queue) => ({ type: "setMeta", queue, fields }));
  };
  return (
    <LimitsForm
      label="Change limits"
      subject={key}
      grant={["jobs", key]}
      needs="writer"
      consequence="These apply to all workers together, until an application sets them again. 0 means no limit."
      fields={{
        concurrency: { label: "Active jobs", value: concurrency, range: [0, limits.maxJobs] },
        max: { label: "Jobs per interval", value: max, range: [0, Number.MAX_SAFE_INTEGER] },
        duration: { label: "Interval in seconds", value: durationMs, range: [1, limits.maxJobDelayMs], unit: 1000 },
      }}
      save={save}
    />
  );
}

export function EndRateLimit({ queue: key }: { queue: string }): VNode {
  return (
    <Action
      label="End the wait"
      subject={key}
      needs="writer"
      consequence="The rate limit's present interval ends now, and workers start jobs again. The limit itself stays."
      run={async (caller) => {
        await runJobCommand(caller, key, (queue) => ({ type: "throttle", queue, forMs: 0 }));
        return "Workers start jobs again.";
      }}
    />
  );
}
