import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { awaitedText, BulkRun, type BulkWords } from "../data/items/bulk-run.ts";
import type { Planner } from "../data/items/bulk.ts";
import { count, plural } from "../format.ts";
import { type ActionText, DialogFrame, type DialogProps } from "./dialog.tsx";

export interface BulkAction extends ActionText, BulkWords {
  /** The action's verb, such as "Retry" in "Retry 12 jobs". */
  readonly verb: string;
  readonly plan: Planner;
}

/** Asks for confirmation with the number of items, and then shows the progress. Closing the dialog stops the action. */
export function BulkDialog({ action, caller, onResult, onClose }: DialogProps<BulkAction>): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const node = useRef(caller);
  node.current = caller;
  const [, setFrame] = useState(0);
  const [run] = useState(() => {
    const onEnd = (outcome: string): void => {
      onResult(outcome);
      dialog.current?.close();
    };
    return new BulkRun(action, () => setFrame((frame) => frame + 1), onEnd);
  });
  useEffect(() => {
    void run.count(action.plan, caller);
    return () => run.stop();
  }, []);
  const { phase, plan, changed, skipped } = run;
  const { awaited = 0, leftText } = plan;
  const hasBegun = phase !== "counting" && phase !== "counted";
  const request = `${action.verb} ${plural(plan.total, action.noun)}`;
  const labels = { counting: "Counting…", counted: request, running: "Working…", failed: "Continue", ended: "Done" };
  return (
    <DialogFrame
      dialog={dialog}
      action={action}
      title={`${plan.step === undefined ? action.label : request}?`}
      failure={run.failure}
      cancel={{ label: hasBegun ? "Stop" : "Cancel", isDisabled: false }}
      confirm={{ label: labels[phase], isDisabled: !run.canStart }}
      onConfirm={() => void run.start(() => node.current)}
      onClose={() => {
        run.stop();
        onClose();
      }}
    >
      {hasBegun && <progress aria-labelledby="progress" max={plan.total} value={changed + skipped} />}
      <p id="progress" role="status" class="muted">
        {phase === "counting" && `Counting: ${count(plan.total)} so far.`}
        {phase === "counted" &&
          plan.step !== undefined &&
          plan.total + awaited === 0 &&
          leftText === undefined &&
          `No ${action.noun} matches now.`}
        {phase === "counted" && awaited > 0 && `This leaves ${awaitedText(awaited)}`}
        {phase === "counted" && leftText !== undefined && ` ${leftText}`}
        {hasBegun && `${action.pastTense} ${count(changed)} of ${count(plan.total)}. Stay on this page.`}
      </p>
    </DialogFrame>
  );
}
