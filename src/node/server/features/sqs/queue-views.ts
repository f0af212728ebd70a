/** The actions that read queues. */
import { actions } from "../../../../api/sqs/actions.ts";
import { isQueueName, noSuchQueue } from "../../../../api/sqs/fields.ts";
import { DEFAULT_RECEIVE_COUNT, isSettable, unknownAttribute } from "../../../../api/sqs/queue-attributes.ts";
import { readRanges } from "../../plumbing/access/listings.ts";
import type { Register, RunContext } from "../../plumbing/handlers/handler.ts";
import { arnOf, urlOf } from "./addresses.ts";
import type { SqsQueue, SqsQueues } from "./records.ts";

interface Listing {
  readonly NextToken: string;
  readonly MaxResults?: number | undefined;
  readonly QueueNamePrefix?: string;
  /** If set, only the queues whose dead letters go to this queue are listed. */
  readonly queue?: string;
}

const MAX_RESULTS = 1_000;

export function queueViewActions(register: Register, queues: SqsQueues, publicUrl: string | undefined): void {
  const list = async (listing: Listing, context: RunContext) => {
    const { names, next } = await grantedNames(queues, listing, context);
    const urls = names.map((name) => urlOf(name, context, publicUrl));
    return { urls, NextToken: listing.MaxResults === undefined ? undefined : next };
  };

  register(actions.GetQueueUrl, async ({ queue }, context) => {
    if (!isQueueName(queue)) throw noSuchQueue(queue);
    await queues.existing(queue);
    return { QueueUrl: urlOf(queue, context, publicUrl) };
  });

  register(actions.ListQueues, async (input, context) => {
    const { urls, NextToken } = await list(input, context);
    return { QueueUrls: urls.length === 0 ? undefined : urls, NextToken };
  });

  register(actions.ListDeadLetterSourceQueues, async (input, context) => {
    await queues.existing(input.queue);
    const { urls, NextToken } = await list(input, context);
    return { queueUrls: urls, NextToken };
  });

  register(actions.GetQueueAttributes, async ({ queue, AttributeNames: names }, context) => {
    const all = shownAttributes(await queues.existing(queue), context);
    const odd = names.find((name) => name !== "All" && !all.has(name) && !isSettable(name));
    if (odd !== undefined) throw unknownAttribute(odd);
    return { Attributes: mapOf([...all].filter(([name]) => names.includes("All") || names.includes(name))) };
  });

  register(actions.ListQueueTags, async ({ queue }) => ({
    Tags: mapOf(Object.entries((await queues.existing(queue)).tags)),
  }));
}

/** SQS leaves an empty map out of its reply. */
export function mapOf<Value>(entries: readonly (readonly [string, Value])[]): Record<string, Value> | undefined {
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

async function grantedNames(queues: SqsQueues, listing: Listing, { requester }: RunContext) {
  const { QueueNamePrefix: prefix = "", NextToken: after, MaxResults: limit = MAX_RESULTS, queue } = listing;
  const { reply, items } = await readRanges(
    requester?.rights?.rangesOf("queues") ?? [{ start: "", isPrefix: true }],
    { prefix, after, limit },
    async (page) => {
      // One extra name is requested, to learn whether there is a next page.
      const found = await queues.records.names({ ...page, limit: page.limit + 1, deadLetterQueue: queue });
      return { names: found.slice(0, page.limit), next: found[page.limit] };
    },
    ({ names }) => names.map((name) => [name, name] as const),
  );
  return { names: items.map(([name]) => name), next: reply.next };
}

function shownAttributes(queue: SqsQueue, context: RunContext): Map<string, string> {
  const { name, statistics, attributes } = queue;
  const all = {
    QueueArn: arnOf(name, context),
    ApproximateNumberOfMessages: statistics.ready,
    ApproximateNumberOfMessagesNotVisible: statistics.inFlight + statistics.dead,
    ApproximateNumberOfMessagesDelayed: statistics.delayed,
    ...queue.obstacles,
    CreatedTimestamp: Math.floor(queue.createdAtMs / 1000),
    LastModifiedTimestamp: Math.floor(queue.modifiedAtMs / 1000),
    ...attributes,
    ...shownPolicies(queue, context),
  };
  const texts = Object.entries(all).map(([key, value]) => [key, String(value ?? "")] as const);
  return new Map(texts.filter(([, text]) => text !== ""));
}

/**
 * The queue's redrive policies as SQS shows them. A record without `policies` stores only queue names, so its
 * ARNs are rebuilt.
 */
function shownPolicies({ attributes, policies = {} }: SqsQueue, context: RunContext) {
  const { RedrivePolicy: redrive, RedriveAllowPolicy: allow } = attributes;
  const arn = (queue: string): string => arnOf(queue, context);
  const allowing =
    policies.RedriveAllowPolicy ?? (allow && { ...allow, sourceQueueArns: allow.sourceQueueArns?.map(arn) });
  let redriving = policies.RedrivePolicy;
  if (redrive) {
    redriving ??= { ...redrive, deadLetterTargetArn: arn(redrive.deadLetterTargetArn) };
    // Show the current `maxReceiveCount`, because the native API may have changed it. SQS shows it as a number, even if
    // it was given as text.
    const { maxReceiveCount } = redrive;
    if ("maxReceiveCount" in redriving || maxReceiveCount !== DEFAULT_RECEIVE_COUNT)
      redriving = { ...redriving, maxReceiveCount };
  }
  return {
    RedrivePolicy: redriving && JSON.stringify(redriving),
    RedriveAllowPolicy: allowing && JSON.stringify(allowing),
  };
}
