import { shownName } from "../../../../api/names.ts";
import { otherAction } from "../../../../api/sqs/actions.ts";
import { sqsError } from "../../../../api/sqs/errors.ts";
import type { AccessGate } from "../../plumbing/access/gate.ts";
import type { Handlers } from "../../plumbing/handlers/handler.ts";
import { SqsCredentials } from "./credentials.ts";
import type { SqsKey } from "./key.ts";
import { moveTaskActions } from "./move-tasks.ts";
import { queueChangeActions } from "./queue-changes.ts";
import { queueViewActions } from "./queue-views.ts";
import { receiveAction } from "./receive.ts";
import { SqsQueues } from "./records.ts";
import { sendActions } from "./send.ts";
import { settleActions } from "./settle.ts";

export interface SqsDependencies {
  readonly store: SqsQueues["store"];
  readonly clusterId: string;
  readonly gate?: AccessGate | undefined;
  readonly key?: SqsKey | undefined;
  /** Returns the reason if a connected node has another key. */
  readonly keyConflict?: () => string | undefined;
  /** The start of every queue's URL. Defaults to the scheme and host of the request. */
  readonly publicUrl?: string | undefined;
  readonly hasEncryptedDisks?: boolean | undefined;
}

const UNSUPPORTED = /^AmazonSQS\.(?:Add|Remove)Permission$/;

/** The protocol of Amazon SQS over the queues. It keeps no state of its own. */
export function openSqs(deps: SqsDependencies): Handlers & { readonly credentials: SqsCredentials } {
  const { store, clusterId, key, keyConflict = () => undefined, publicUrl } = deps;
  const queues = new SqsQueues(store);
  const credentials = new SqsCredentials(key, store.wallMs);
  return {
    credentials,
    handlers(register) {
      queueViewActions(register, queues, publicUrl);
      queueChangeActions(register, queues, deps);
      sendActions(register, queues, clusterId);
      receiveAction(register, queues, clusterId);
      settleActions(register, queues);
      moveTaskActions(register, queues, deps.gate);
      credentials.handlers(register, keyConflict);
      register(otherAction, async (_, { request }) => {
        const target = request?.headers.get("x-amz-target") ?? "";
        throw UNSUPPORTED.test(target)
          ? sqsError("UnsupportedOperation", `mufakat does not support ${target}.`)
          : sqsError("InvalidAction", `X-Amz-Target: ${shownName(target)} is no action of SQS.`);
      });
    },
  };
}
