/** The actions that create, change and delete queues. */
import { ApiError } from "../../../../api/errors.ts";
import { QueueName } from "../../../../api/queues/fields.ts";
import { actions, shortenRetention } from "../../../../api/sqs/actions.ts";
import { invalidValue, sqsError } from "../../../../api/sqs/errors.ts";
import { isFifo, isQueueName } from "../../../../api/sqs/fields.ts";
import type { QueueAttributes } from "../../../../api/sqs/queue-attributes.ts";
import type { AccessGate } from "../../plumbing/access/gate.ts";
import type { Register, Run, RunContext } from "../../plumbing/handlers/handler.ts";
import { urlOf } from "./addresses.ts";
import { differingAttribute, type QueueChange, type SqsQueue, type SqsQueues } from "./records.ts";

const MAX_TAGS = 50;
const MAX_TAG_KEY = 128;
const MAX_TAG_VALUE = 256;
/**
 * The maximum number of attempts to change a queue. Each failed attempt means that a concurrent change of the same
 * queue has succeeded.
 */
const MAX_ATTEMPTS = 20;
const NOT_ENCRYPTED =
  "SqsManagedSseEnabled: mufakat does not encrypt stored messages. Set it to false, or start the nodes with --encrypted-disks if their disks are encrypted.";

export function queueChangeActions(
  register: Register,
  queues: SqsQueues,
  {
    gate,
    publicUrl,
    hasEncryptedDisks,
  }: {
    readonly hasEncryptedDisks?: boolean | undefined;
    readonly gate?: AccessGate | undefined;
    readonly publicUrl?: string | undefined;
  },
): void {
  const write = async (queue: SqsQueue, change: QueueChange, context: RunContext): Promise<boolean> => {
    if (change.tags !== undefined) checkTags(change.tags);
    if (change.attributes?.SqsManagedSseEnabled === true && hasEncryptedDisks !== true) {
      throw sqsError("InvalidAttributeValue", NOT_ENCRYPTED);
    }
    if (change.attributes !== undefined) await checkTarget(queues, queue.name, change.attributes);
    const seconds = change.attributes?.MessageRetentionPeriod ?? Infinity;
    const isShortened =
      (queue.version > 0 || queue.isUsed) && seconds < (queue.attributes.MessageRetentionPeriod ?? Infinity);
    const options = { sender: context.sender };
    if (gate === undefined || !isShortened) return queues.write(queue, change, options);
    let isWritten = false;
    const shorten = async () => ({ isWritten: (isWritten = await queues.write(queue, change, options)) });
    await gate.guard(shorten as Run)(shortenRetention, { queue: queue.name, seconds }, context);
    return isWritten;
  };
  const update = (name: string, context: RunContext, changeOf: (queue: SqsQueue) => QueueChange): Promise<object> =>
    untilWritten(async () => {
      const queue = await queues.existing(name);
      return write(queue, changeOf(queue), context);
    });

  register(actions.CreateQueue, async ({ queue: name, attributes, policies, tags }, context) => {
    checkName(name, attributes.FifoQueue === true);
    await untilWritten(async () => {
      const queue = await queues.read(name);
      if (queue.version === 0) return write(queue, { attributes, policies, tags }, context);
      const differing = differingAttribute(queue, attributes);
      if (differing === undefined) return true;
      throw sqsError("QueueNameExists", `The queue exists with another ${differing}: use SetQueueAttributes.`);
    });
    return { QueueUrl: urlOf(name, context, publicUrl) };
  });

  register(actions.SetQueueAttributes, ({ queue, attributes, policies }, context) =>
    update(queue, context, () => ({ attributes, policies })),
  );
  register(actions.TagQueue, ({ queue, Tags }, context) =>
    update(queue, context, ({ tags }) => ({ tags: { ...tags, ...Tags } })),
  );
  register(actions.UntagQueue, ({ queue, TagKeys }, context) =>
    update(queue, context, ({ tags }) => ({
      tags: Object.fromEntries(Object.entries(tags).filter(([key]) => !TagKeys.includes(key))),
    })),
  );

  register(actions.PurgeQueue, async ({ queue }, { sender }) => {
    await queues.existing(queue);
    await queues.records.purgeAll(queue, { sender });
    return {};
  });

  register(actions.DeleteQueue, async ({ queue }, { sender }) => {
    await queues.existing(queue);
    await queues.delete(queue, { sender });
    return {};
  });
}

async function untilWritten(attempt: () => Promise<boolean>): Promise<object> {
  for (let count = 0; count < MAX_ATTEMPTS; count++) if (await attempt()) return {};
  throw new ApiError("change_under_way", { message: "Other requests keep changing this queue: retry shortly." });
}

function checkName(name: string, asksForFifo: boolean): void {
  if (!isQueueName(name) || !QueueName.safeParse(name).success) {
    throw invalidValue("QueueName: must be 1 to 80 letters, digits, - or _, and not ack, nack or extend");
  }
  if (isFifo(name) !== asksForFifo) {
    throw invalidValue("QueueName: must end in .fifo if the attribute FifoQueue is true, and only then");
  }
}

function checkTags(tags: Readonly<Record<string, string>>): void {
  const all = Object.entries(tags);
  if (all.length > MAX_TAGS) throw invalidValue(`Tags: a queue may have at most ${MAX_TAGS}`);
  if (all.some(([key, value]) => key === "" || isLonger(key, MAX_TAG_KEY) || isLonger(value, MAX_TAG_VALUE))) {
    throw invalidValue(`Tags: a key has 1 to ${MAX_TAG_KEY} characters, and a value at most ${MAX_TAG_VALUE}`);
  }
}

/**
 * Whether the text has more than this many code points. Each takes one or two UTF-16 code units, so very long text need
 * not be counted.
 */
function isLonger(text: string, characters: number): boolean {
  return text.length > 2 * characters || Array.from(text).length > characters;
}

async function checkTarget(queues: SqsQueues, name: string, attributes: QueueAttributes): Promise<void> {
  const target = attributes.RedrivePolicy?.deadLetterTargetArn;
  const fault = target === undefined ? undefined : targetFault(name, await queues.read(target));
  if (fault !== undefined) throw invalidValue(`RedrivePolicy: the dead-letter queue ${target} ${fault}`);
}

function targetFault(source: string, { name, version, attributes }: SqsQueue): string | undefined {
  if (name === source) return "is the queue itself";
  if (version === 0) return "does not exist";
  if (isFifo(name) !== isFifo(source)) return `must be a ${isFifo(source) ? "FIFO" : "standard"} queue too`;
  const { redrivePermission = "allowAll", sourceQueueArns = [] } = attributes.RedriveAllowPolicy ?? {};
  const isAllowed = redrivePermission === "allowAll" || sourceQueueArns.includes(source);
  return isAllowed ? undefined : "excludes this queue by its RedriveAllowPolicy";
}
