import { createContext, type VNode } from "preact";
import { useContext, useState } from "preact/hooks";
import type { Caller } from "../../library/client/caller.ts";
import { ActionCount, useEvent, useView } from "../data/hooks.ts";
import type { Role } from "../data/items/source.ts";
import { hasRole, isGranted, type Subsystem } from "../data/rights.ts";
import { visible } from "../format.ts";
import { type BulkAction, BulkDialog } from "./bulk-dialog.tsx";
import { Dialog, type SingleAction } from "./dialog.tsx";
import type { Parent } from "./layout.tsx";

type Request = SingleAction | BulkAction;

type ActionProps = Request & {
  /** The role that the action needs. The node enforces it too. */
  readonly needs: Role;
  readonly needsAllNames?: boolean;
  /** A grant that the token needs for this action, in addition to the grant that lets it see the page. */
  readonly needsGrant?: readonly [subsystem: Subsystem, name: string];
};

const Requests = createContext({
  confirm: (_request: Request): void => {},
  tell: (_text: string): void => {},
  refresh: (): void => {},
});

/** Returns a function that makes the page read everything again. */
export function useRefresh(): () => void {
  return useContext(Requests).refresh;
}

/**
 * A button that asks for confirmation. If the token lacks the rights, the button stays focusable and says what is
 * missing.
 */
export function Action(action: ActionProps): VNode {
  const { token } = useView();
  const { confirm, tell } = useContext(Requests);
  const { label, needs, needsAllNames = false, needsGrant } = action;
  const lacksGrant = needsGrant !== undefined && !isGranted(token, ...needsGrant);
  const grant = lacksGrant ? ` and the grant ${visible(needsGrant.join(":"))}` : "";
  const isRefused = !hasRole(token, needs) || lacksGrant || (needsAllNames && Boolean(token?.allow));
  const why = `“${label}” needs ${needsAllNames ? "an unrestricted" : "a"} token with the role ${needs}${grant}.`;
  return (
    <button
      aria-disabled={isRefused || undefined}
      title={isRefused ? why : undefined}
      onClick={() => (isRefused ? tell(why) : confirm(action))}
    >
      {label}
    </button>
  );
}

/**
 * Shows the confirmation dialog. It keeps the action as it was when its button was pressed, because the row may change
 * or vanish while the dialog is open.
 */
export function Confirmations({ children, caller }: Parent & { caller: Caller | undefined }): VNode {
  const [open, setOpen] = useState<{ request: Request; serial: number }>();
  const [result, setResult] = useState("");
  const [actions, setActions] = useState(0);
  const [requests] = useState(() => {
    let serial = 0;
    const confirm = (request: Request): void => {
      setResult("");
      setOpen({ request, serial: ++serial });
    };
    return { confirm, tell: setResult, refresh: (): void => setActions((count) => count + 1) };
  });
  // A dialog belongs to the page that opened it. Closing it stops a bulk action, which then reports how far it got.
  useEvent(window, "popstate", () => {
    setResult("");
    setOpen(undefined);
  });
  // This makes the page read again. A failed action counts too, because a conflict means that the page is outdated.
  const countAction = requests.refresh;
  const shared = {
    caller,
    onResult: (text: string): void => {
      setResult(text);
      countAction();
    },
    // The `close` event arrives a frame late, when the next dialog may already be open. Do not close that one.
    onClose: () => setOpen((now) => (now === open ? undefined : now)),
  };
  const request = open?.request;
  return (
    <Requests.Provider value={requests}>
      <ActionCount.Provider value={actions}>{children}</ActionCount.Provider>
      {request &&
        ("plan" in request ? (
          <BulkDialog key={open.serial} action={request} {...shared} />
        ) : (
          <Dialog key={open.serial} action={request} onFailure={countAction} {...shared} />
        ))}
      <div role="status">
        {result && (
          <p class="toast row">
            {result}
            <button onClick={() => setResult("")}>Dismiss</button>
          </p>
        )}
      </div>
    </Requests.Provider>
  );
}
