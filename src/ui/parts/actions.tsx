import { createContext, type VNode } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Caller } from "../../client/caller.ts";
import { messageOf, MufakatError } from "../../client/errors.ts";
import { useEvent, useView } from "../data/hooks.ts";
import { visible } from "../format.ts";
import { Notice, type Parent } from "./layout.tsx";

const ROLES = ["reader", "writer", "operator", "admin"] as const;

interface ActionProps {
  readonly label: string;
  readonly subject: string;
  readonly consequence: string;
  /** The node enforces this too. */
  readonly needs: (typeof ROLES)[number];
  readonly needsAllNames?: boolean;
  readonly isDestructive?: boolean;
  /** @returns what happened, as a sentence */
  readonly run: (caller: Caller) => Promise<string>;
}

const RequestConfirmation = createContext<(action: ActionProps) => void>(() => {});

/** A button that asks for confirmation. */
export function Action(action: ActionProps): VNode {
  const { token } = useView();
  const requestConfirmation = useContext(RequestConfirmation);
  const { label, needs, needsAllNames = false } = action;
  const isRefused =
    token !== null && (ROLES.indexOf(token.role) < ROLES.indexOf(needs) || (needsAllNames && token.allow !== null));
  const why = `Needs ${needsAllNames ? "an unrestricted" : "a"} token with the role ${needs}`;
  return (
    <button disabled={isRefused} title={isRefused ? why : undefined} onClick={() => requestConfirmation(action)}>
      {label}
    </button>
  );
}

/** Keeps the action as it was when its button was pressed, because its row may change or vanish meanwhile. */
export function Confirmations({ children, caller }: Parent & { caller: Caller | undefined }): VNode {
  const [action, setAction] = useState<ActionProps>();
  const [result, setResult] = useState("");
  useEvent(window, "hashchange", () => setResult(""));
  return (
    <RequestConfirmation.Provider value={setAction}>
      {children}
      {action && <Dialog action={action} caller={caller} onResult={setResult} onClose={() => setAction(undefined)} />}
      <div role="status">
        {result && (
          <p class="toast row">
            {result}
            <button onClick={() => setResult("")}>Dismiss</button>
          </p>
        )}
      </div>
    </RequestConfirmation.Provider>
  );
}

function Dialog(props: {
  action: ActionProps;
  caller: Caller | undefined;
  onResult: (text: string) => void;
  onClose: () => void;
}): VNode {
  const { action, caller, onResult } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState("");
  useLayoutEffect(() => {
    onResult("");
    dialog.current?.showModal();
  }, []);
  const confirm = async (): Promise<void> => {
    if (caller === undefined) return setFailure("No node answers. Nothing was changed.");
    setBusy(true);
    try {
      onResult(await action.run(caller));
      dialog.current?.close();
    } catch (error) {
      const isDefinite = error instanceof MufakatError && error.outcome === "definite";
      const report = dialog.current?.open ? setFailure : onResult;
      report(
        `${visible(messageOf(error))} ${isDefinite ? "Nothing was changed." : "It may have taken effect: check before you repeat it."}`,
      );
    }
    setBusy(false);
  };
  return (
    <dialog ref={dialog} aria-labelledby="question" aria-describedby="consequence" onClose={props.onClose}>
      <h2 id="question">{action.label}?</h2>
      <p class="notice plain">
        <bdi>{visible(action.subject)}</bdi>
      </p>
      <p id="consequence">{visible(action.consequence)}</p>
      {failure && <Notice tone="bad">{failure}</Notice>}
      <div class="row pager">
        <button disabled={isBusy} onClick={() => dialog.current?.close()}>
          Cancel
        </button>
        <button
          class={action.isDestructive ? "solid bad" : "solid accent"}
          disabled={isBusy}
          onClick={() => void confirm()}
        >
          {isBusy ? "Working…" : action.label}
        </button>
      </div>
    </dialog>
  );
}
