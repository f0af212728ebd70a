import { ApiError } from "../../../../api/errors.ts";
import type { Operation } from "../../../../api/operation.ts";
import { namesSession } from "../../../../api/sessions.ts";
import type { Requester } from "../handlers/handler.ts";
import { type Fields, ownerOf } from "./namespaces.ts";
import type { AccessObserver, AdministrativeAct } from "./observer.ts";
import type { Rights } from "../handlers/rights.ts";

/** Executes an authorized request. If the request is administrative, reports its outcome to the observer. */
export function reportIfAdministrative<Output>(
  observer: AccessObserver | undefined,
  operation: Operation,
  requester: Requester,
  input: Fields,
  execute: () => Promise<Output>,
): Promise<Output> {
  const isReported = observer !== undefined && isAdministrative(operation, requester.rights, input);
  return isReported ? reported(observer, operation, requester, input, execute) : execute();
}

/** Whether an authorized request does something that a token with the role `writer` may not do. */
function isAdministrative({ access, audit }: Operation, rights: Rights | undefined, input: Fields): boolean {
  if (audit === false) return false;
  const { role, raised } = access;
  if (role === "operator" || role === "admin") return true;
  // Ordinary clients without a token routinely release locks by their fencing token alone, so that is not worth an audit record.
  if (rights?.hasRole("operator") !== true) return false;
  return (raised?.role === "operator" && raised.when(input as never)) || ownerOf(input)?.includes("/") === true;
}

async function reported<Output>(
  observer: AccessObserver,
  operation: Operation,
  { rights, address }: Requester,
  input: Fields,
  execute: () => Promise<Output>,
): Promise<Output> {
  // Read the address now, because it is unavailable once the client has disconnected.
  const sender = { tokenId: rights?.token.id, label: rights?.token.label, address: address() };
  const act = { ...sender, operation: operation.name, input: audited(operation, input) };
  // Record an admin's act before it runs. Otherwise a crash just after a new token is committed would leave no record
  // of its creator. An operator's acts skip this wait, because later requests of the same connection would overtake a
  // purge or a release.
  if (operation.access.role === "admin") await observer.acted({ ...act, result: "started" });
  const failed = async (error: unknown): Promise<never> => {
    await observer.acted({ ...act, result: resultOf(error) });
    throw error;
  };
  const output = await execute().catch(failed);
  if (output instanceof Response && output.body !== null) {
    await observer.acted({ ...act, result: "started" });
    const body = observedBody(output.body, (result) => observer.acted({ ...act, result }));
    return new Response(body, output) as Output;
  }
  await observer.acted({ ...act, result: "ok", output: audited(operation, output as Fields) });
  return output;
}

type Result = AdministrativeAct["result"];

function resultOf(error: unknown): Result {
  return error instanceof ApiError ? error.code : "internal";
}

/** Forwards a streamed reply. Reports once how the stream ended, before the client sees the end. */
function observedBody(
  body: ReadableStream<Uint8Array>,
  report: (result: Result) => void | Promise<void>,
): ReadableStream<Uint8Array> {
  const reader = body.getReader();
  let isCancelled = false;
  // The source stream can fail while the client is not reading, so the report does not wait for a `pull`.
  const ended = reader.closed.then(
    () => report(isCancelled ? "cancelled" : "ok"),
    (error: unknown) => report(resultOf(error)),
  );
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const next = await reader.read().catch(async (error: unknown) => {
          await ended;
          throw error;
        });
        if (!next.done) return controller.enqueue(next.value);
        await ended;
        if (!isCancelled) controller.close();
      },
      async cancel(reason) {
        isCancelled = true;
        // The source may have failed already, which `ended` reports.
        await reader.cancel(reason).catch(() => {});
      },
    },
    { highWaterMark: 0 },
  );
}

/** The fields that the operation audits. A session's id is a secret, so only its public name or its owner is kept. */
function audited({ audit }: Operation, fields: Fields): object {
  const { session = "" } = fields;
  const isPublic = namesSession({ session }) || ownerOf({ session }) !== undefined;
  const isKept = (name: string): boolean => audit !== false && audit.includes(name) && (name !== "session" || isPublic);
  return Object.fromEntries(Object.entries(fields).filter(([name]) => isKept(name)));
}
