import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { FIRST_CHILDREN, type FlowNode, type JobKey, keyText, MAX_FLOW_JOBS, readFlow } from "../data/flow.ts";
import { useInterval, useView } from "../data/hooks.ts";
import { JOB_STATES } from "../data/items/jobs.ts";
import { linkTo } from "../data/place.ts";
import { useSlowReading } from "../data/scan.ts";
import { count, visible } from "../format.ts";
import { Badge, Card, Name, Notice } from "./layout.tsx";

const POLL_MS = 3_000;

/** The tree of a job's parents and children. Shows nothing for a job that has neither. */
export function Flow({ current }: { current: JobKey }): VNode | null {
  const { token } = useView();
  const [shown, setShown] = useState<Readonly<Record<string, number>>>({});
  const revision = useInterval(POLL_MS);
  const { value: root, error } = useSlowReading((caller) => readFlow(caller, token, current, shown), {
    subject: current,
    revision,
    demand: shown,
  });
  if (error !== undefined) return <Notice tone="bad">The job's flow cannot be read: {visible(error)}</Notice>;
  if (root === undefined || (root.children.length === 0 && root.omitted === 0)) return null;
  const isFull = sizeOf(root) >= MAX_FLOW_JOBS;
  const branch = (node: FlowNode): VNode => {
    const key = keyText(node);
    const more = (): void => setShown({ ...shown, [key]: Math.max(FIRST_CHILDREN, 4 * node.children.length) });
    return (
      <li key={key}>
        <FlowJob node={node} isCurrent={key === keyText(current)} />
        <ul>
          {node.children.map(branch)}
          {node.omitted > 0 && (
            <li>
              <button disabled={isFull} onClick={more}>
                {count(node.omitted)} more…
              </button>
            </li>
          )}
        </ul>
      </li>
    );
  };
  return (
    <Card title="Flow" note="A job runs when its children have finished">
      <ul class="tree scroll">{branch(root)}</ul>
      {isFull && (
        <p class="muted">The tree shows about {MAX_FLOW_JOBS} jobs at most. Open a child to see its branch.</p>
      )}
    </Card>
  );
}

function FlowJob({ node: { queue, id, job }, isCurrent }: { node: FlowNode; isCurrent: boolean }): VNode {
  const isKnown = typeof job !== "string";
  const title = <Name text={`${isKnown ? job.name : ""} #${id}`.trim()} />;
  const placeholder = job === "gone" ? "Removed" : "Not granted";
  return (
    <div class="row">
      {isKnown && !isCurrent ? <a href={linkTo({ page: "jobs", name: queue, id })}>{title}</a> : <b>{title}</b>}
      {isKnown ? (
        <Badge tone={JOB_STATES[job.state].tone}>{JOB_STATES[job.state].label}</Badge>
      ) : (
        <Badge>{placeholder}</Badge>
      )}
      <span class="muted">
        <Name text={queue} />
        {isCurrent && ", this job"}
      </span>
      {isKnown && job.state === "failed" && <bdi class="reason">{visible(job.reason ?? "", 100)}</bdi>}
    </div>
  );
}

function sizeOf({ children }: FlowNode): number {
  return children.reduce((size, child) => size + sizeOf(child), 1);
}
