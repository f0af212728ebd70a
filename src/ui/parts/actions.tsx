import { createContext, type VNode } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { messageOf } from "../../core/kernel/thrown.ts";
import type { Caller } from "../../library/client/caller.ts";
import { Attempts } from "../data/attempts.ts";
import { useEvent, useView } from "../data/hooks.ts";
import type { View } from "../data/live.ts";
import { visible } from "../format.ts";
import { Notice, type Parent } from "./layout.tsx";

const ROLES = ["reader", "writer", "operator", "admin"] as const;

export interface Submission {
  readonly form: FormData;
  /** Stays the same while an earlier attempt may have taken effect. */
  readonly idempotencyKey: string;
}

interface ActionProps {
  readonly label: string;
  readonly subject: string;
  readonly consequence: string;
  /** The node enforces this too. */
  readonly needs: (typeof ROLES)[number];
  readonly needsAllNames?: boolean;
  readonly isDestructive?: boolean;
  /** Inputs that the dialog shows. */
  readonly fields?: VNode;
  /** `run` sends the idempotency key, so repeating it is safe. */
  readonly isKeyed?: boolean;
  /** @returns what happened, as a sentence */
  readonly run: (caller: Caller, submission: Submission) => Promise<string>;
}

const RequestConfirmation = createContext<(action: ActionProps) => void>(() => {});

export function hasRole(token: View["token"], role: ActionProps["needs"]): boolean {
  return token === null || ROLES.indexOf(token.role) >= ROLES.indexOf(role);
}

/** A button that asks for confirmation. */
export function Action(action: ActionProps): VNode {
  const { token } = useView();
  const requestConfirmation = useContext(RequestConfirmation);
  const { label, needs, needsAllNames = false } = action;
  const isRefused = !hasRole(token, needs) || (needsAllNames && Boolean(token?.allow));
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
  const [attempts] = useState(() => new Attempts(action.isKeyed ?? false));
  useLayoutEffect(() => {
    onResult("");
    dialog.current?.showModal();
  }, []);
  const confirm = async (form: FormData): Promise<void> => {
    if (caller === undefined) return setFailure(`No node answers. ${attempts.advice(true)}`);
    // A second click can arrive before the button is disabled.
    if (!attempts.begin()) return;
    setBusy(true);
    try {
      onResult(await action.run(caller, { form, idempotencyKey: attempts.key }));
      dialog.current?.close();
    } catch (error) {
      const isOpen = dialog.current?.open ?? false;
      attempts.failed(error);
      (isOpen ? setFailure : onResult)(`${visible(messageOf(error))} ${attempts.advice(isOpen)}`);
      setBusy(false);
    }
  };
  return (
    <dialog ref={dialog} aria-labelledby="question" aria-describedby="consequence" onClose={props.onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void confirm(new FormData(event.currentTarget));
        }}
      >
        <h2 id="question">{action.fields ? action.label : `${action.label}?`}</h2>
        <p class="notice plain">
          <bdi>{visible(action.subject)}</bdi>
        </p>
        <p id="consequence">{visible(action.consequence)}</p>
        {action.fields}
        {failure && <Notice tone="bad">{failure}</Notice>}
        <div class="row pager">
          <button type="button" disabled={isBusy} onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button class={action.isDestructive ? "solid bad" : "solid accent"} disabled={isBusy}>
            {isBusy ? "Working…" : action.label}
          </button>
        </div>
      </form>
    </dialog>
  );
}
