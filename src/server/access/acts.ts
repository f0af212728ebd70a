import { ApiError } from "../../api/errors.ts";
import type { Requester } from "./gate.ts";
import { ownerOf } from "./namespaces.ts";
import type { AccessObserver } from "./observer.ts";
import { type Fields, namesSession, policy } from "./policy.ts";
import type { Rights } from "./rights.ts";

/** Executes an authorized request, and tells the observer how it ended if it is an administrative act. */
export function reportIfAdministrative<Output>(
  observer: AccessObserver | undefined,
  operation: string,
  requester: Requester,
  input: Fields,
  execute: () => Promise<Output>,
): Promise<Output> {
  const isReported = observer !== undefined && isAdministrative(operation, requester.rights, input);
  return isReported ? reported(observer, operation, requester, input, execute) : execute();
}

/** Whether an authorized request does something that a writer cannot. */
function isAdministrative(operation: string, rights: Rights | undefined, input: Fields): boolean {
  const { role, raised } = policy.get(operation) ?? {};
  if (role === "operator" || role === "admin") return operation !== "tokens.list";
  // Clients without a token release anonymously as a matter of course.
  if (rights?.hasRole("operator") !== true) return false;
  return (raised?.role === "operator" && raised.when(input)) || ownerOf(input)?.includes("/") === true;
}

async function reported<Output>(
  observer: AccessObserver,
  operation: string,
  { rights, address }: Requester,
  input: Fields,
  execute: () => Promise<Output>,
): Promise<Output> {
  // The address is gone once the client has disconnected.
  const sender = { tokenId: rights?.token.id, label: rights?.token.label, address: address() };
  const act = { ...sender, operation, input: withoutSecrets(input) };
  // ↯ The node crashes after a new token is committed, and no log shows its creator. An operator's acts do not wait,
  // because later requests of the same connection would overtake a purge or a release.
  if (policy.get(operation)?.role === "admin") await observer.acted({ ...act, result: "started" });
  const output = await execute().catch(async (error: unknown) => {
    await observer.acted({ ...act, result: error instanceof ApiError ? error.code : "internal" });
    throw error;
  });
  await observer.acted({
    ...act,
    result: "ok",
    ...(!(output instanceof Response) && { output: withoutSecrets(output as Fields) }),
  });
  return output;
}

function withoutSecrets(fields: Fields & { readonly token?: string }): object {
  const { token: _, session, ...others } = fields;
  const isPublic = session !== undefined && (namesSession(fields) || ownerOf({ session }) !== undefined);
  return isPublic ? { ...others, session } : others;
}
