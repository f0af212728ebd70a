import { ApiError } from "../../../../api/errors.ts";
import { inSqsTerms } from "../../../../api/sqs/errors.ts";
import type { Entry } from "../../../../api/sqs/fields.ts";
import { assert } from "../../../../core/kernel/assert.ts";

/** Executes valid entries together. @returns the reply or the failure of each, in order */
export type Execute<Item> = (items: readonly Item[]) => Promise<readonly (object | ApiError)[]>;

/** Serves the non-batch form of an SQS action as a batch of one. If that entry fails, so does the request. */
export async function single<Item>(item: Item, execute: Execute<Item>): Promise<object> {
  const [outcome] = await execute([item]);
  assert(outcome !== undefined, "each entry has an outcome");
  if (outcome instanceof ApiError) throw outcome;
  return outcome;
}

/** Serves the batch form of an action. @param prepare throws an `ApiError` to fail one entry */
export async function batch<Item>(
  entries: readonly Entry[],
  prepare: (entry: Entry) => Item,
  execute: Execute<Item>,
): Promise<object> {
  const Successful: object[] = [];
  const Failed: object[] = [];
  const ids: string[] = [];
  const items: Item[] = [];
  const fail = (Id: string | undefined, error: ApiError): void =>
    void Failed.push({ Id, SenderFault: true, Code: inSqsTerms(error).code, Message: error.message });
  for (const entry of entries) {
    try {
      items.push(prepare(entry));
      ids.push(entry.Id);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      fail(entry.Id, error);
    }
  }
  for (const [place, outcome] of (items.length === 0 ? [] : await execute(items)).entries()) {
    if (outcome instanceof ApiError) fail(ids[place], outcome);
    else Successful.push({ Id: ids[place], ...outcome });
  }
  // AWS's API definition of SQS requires both lists, even if they are empty.
  return { Successful, Failed };
}
