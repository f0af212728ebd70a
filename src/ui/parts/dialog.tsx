import type { ComponentChildren, RefObject, VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { messageOf } from "../../core/kernel/thrown.ts";
import type { Caller } from "../../library/client/caller.ts";
import { Attempts } from "../data/attempts.ts";
import { visible } from "../format.ts";
import { Notice, type Parent } from "./layout.tsx";

export interface Submission {
  readonly form: FormData;
  /** Stays the same while an earlier attempt may have taken effect. */
  readonly idempotencyKey: string;
}

export interface ActionText {
  readonly label: string;
  readonly subject: string;
  readonly consequence: string;
  readonly isDestructive?: boolean;
}

export interface SingleAction extends ActionText {
  /** The text of the confirming button, if it is not `label`. */
  readonly confirmLabel?: string;
  /** Inputs that the dialog shows. */
  readonly fields?: VNode;
  /** Whether `run` sends the idempotency key, which makes a repeat safe. */
  readonly isKeyed?: boolean;
  /** @returns what happened, as a sentence */
  readonly run: (caller: Caller, submission: Submission) => Promise<string>;
}

export interface DialogProps<Request> {
  readonly action: Request;
  readonly caller: Caller | undefined;
  readonly onResult: (text: string) => void;
  readonly onClose: () => void;
}

interface SingleDialogProps extends DialogProps<SingleAction> {
  readonly onFailure: () => void;
}

export function Dialog({ action, caller, onResult, onFailure, onClose }: SingleDialogProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState("");
  const [attempts] = useState(() => new Attempts(action.isKeyed ?? false));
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
      onFailure();
    }
  };
  return (
    <DialogFrame
      dialog={dialog}
      action={action}
      title={action.fields ? action.label : `${action.label}?`}
      failure={failure}
      cancel={{ label: "Cancel", isDisabled: isBusy }}
      confirm={{ label: isBusy ? "Working…" : (action.confirmLabel ?? action.label), isDisabled: isBusy }}
      onConfirm={(form) => void confirm(form)}
      onClose={onClose}
    >
      {action.fields}
    </DialogFrame>
  );
}

interface FrameProps extends Parent {
  readonly dialog: RefObject<HTMLDialogElement | null>;
  readonly action: ActionText;
  readonly title: ComponentChildren;
  readonly failure: string;
  readonly cancel: { readonly label: string; readonly isDisabled: boolean };
  readonly confirm: FrameProps["cancel"];
  readonly onConfirm: (form: FormData) => void;
  readonly onClose: () => void;
}

export function DialogFrame(props: FrameProps): VNode {
  const { dialog, action, failure, cancel, confirm } = props;
  useLayoutEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} aria-labelledby="question" aria-describedby="consequence" onClose={props.onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          props.onConfirm(new FormData(event.currentTarget));
        }}
      >
        <h2 id="question">{props.title}</h2>
        <p class="notice plain">
          <bdi>{visible(action.subject)}</bdi>
        </p>
        <p id="consequence">{visible(action.consequence)}</p>
        {props.children}
        {failure && <Notice tone="bad">{failure}</Notice>}
        <div class="row pager">
          <button type="button" disabled={cancel.isDisabled} onClick={() => dialog.current?.close()}>
            {cancel.label}
          </button>
          <button class={action.isDestructive ? "solid bad" : "solid accent"} disabled={confirm.isDisabled}>
            {confirm.label}
          </button>
        </div>
      </form>
    </dialog>
  );
}
