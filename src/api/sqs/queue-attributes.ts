import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { shownName } from "../names.ts";
import { isObject } from "../text/json.ts";
import { invalidValue, sqsError } from "./errors.ts";
import { isFifo, isQueueName, MAX_DELAY_SECONDS, MAX_VISIBILITY_SECONDS, MAX_WAIT_SECONDS } from "./fields.ts";

function integerAttribute(min: number, max: number) {
  const error = `must be an integer from ${min} to ${max}`;
  const digits = z
    .string()
    .regex(/^\d{1,9}$/)
    .transform(Number);
  return z.union([z.int(), digits], { error }).refine((value) => value >= min && value <= max, { error });
}

function oneOf<const Value extends string>(...values: [Value, ...Value[]]) {
  return z.enum(values, { error: `must be ${values.join(" or ")}` });
}

const Truth = z.stringbool({ truthy: ["true"], falsy: ["false"], error: "must be true or false" });

/** Reduces an ARN to the queue's name. The region and account are ignored, because all queues share one namespace. */
export const Arn = z
  .string({ error: "must be the ARN of a queue" })
  .transform((arn) => /^arn:[^:]+:sqs:[^:]*:[^:]*:(.+)$/.exec(arn)?.[1] ?? "")
  .refine(isQueueName, { error: "must be the ARN of a queue" });

/** JSON within a string. An empty string or object removes the policy, and gives null. */
function policy<Schema extends z.ZodType>(schema: Schema) {
  const parsed = z.string().transform((text, context): unknown => {
    try {
      const value: unknown = text === "" ? null : JSON.parse(text);
      return isObject(value) && Object.keys(value).length === 0 ? null : value;
    } catch {
      context.issues.push({ code: "custom", message: "must be a JSON object", input: text });
      return z.NEVER;
    }
  });
  return parsed.pipe(schema.nullable());
}

export const DEFAULT_RECEIVE_COUNT = 10;
const UNENFORCED = "is not supported: mufakat has no IAM or KMS, and does not encrypt stored messages";

const Settable = z
  .object({
    DelaySeconds: integerAttribute(0, MAX_DELAY_SECONDS),
    MaximumMessageSize: integerAttribute(1024, limits.maxBodyBytes),
    MessageRetentionPeriod: integerAttribute(60, 1_209_600),
    ReceiveMessageWaitTimeSeconds: integerAttribute(0, MAX_WAIT_SECONDS),
    VisibilityTimeout: integerAttribute(0, MAX_VISIBILITY_SECONDS),
    RedrivePolicy: policy(
      z.strictObject({
        deadLetterTargetArn: Arn,
        maxReceiveCount: integerAttribute(1, limits.maxDeliveries).default(DEFAULT_RECEIVE_COUNT),
      }),
    ),
    RedriveAllowPolicy: policy(
      z
        .strictObject({
          redrivePermission: oneOf("allowAll", "denyAll", "byQueue"),
          sourceQueueArns: z.array(Arn).max(10).nullish(),
        })
        .transform(({ sourceQueueArns: arns, ...rest }) => ({
          ...rest,
          ...(arns?.length ? { sourceQueueArns: arns } : {}),
        }))
        .refine((given) => (given.redrivePermission === "byQueue") === (given.sourceQueueArns !== undefined), {
          error: "must be given with byQueue, and only then",
          path: ["sourceQueueArns"],
        }),
    ),
    FifoQueue: Truth,
    ContentBasedDeduplication: Truth,
    DeduplicationScope: oneOf("queue", "messageGroup"),
    FifoThroughputLimit: oneOf("perQueue", "perMessageGroupId"),
    Policy: z.literal("", { error: UNENFORCED }),
    KmsMasterKeyId: z.literal("", { error: UNENFORCED }),
    KmsDataKeyReusePeriodSeconds: integerAttribute(60, 86_400),
    SqsManagedSseEnabled: Truth,
  })
  .partial();

/** Attributes of a queue, parsed. An ARN in them is only the name of its queue. */
export type QueueAttributes = z.output<typeof Settable>;

const FIFO_ONLY = ["ContentBasedDeduplication", "DeduplicationScope", "FifoThroughputLimit"];

export function isSettable(name: string): boolean {
  return Object.hasOwn(Settable.shape, name);
}

export function unknownAttribute(name: string): Error {
  return sqsError("InvalidAttributeName", `This request takes no attribute ${shownName(name)} for this queue.`);
}

/** @throws {ApiError} */
export function parseAttributes(queue: string, given: Readonly<Record<string, string>>): QueueAttributes {
  const odd = Object.keys(given).find((name) => !isSettable(name) || (FIFO_ONLY.includes(name) && !isFifo(queue)));
  if (odd !== undefined) throw unknownAttribute(odd);
  const { data, error } = Settable.safeParse(given);
  if (data !== undefined) return data;
  const faults = error.issues.map(({ path, message }) => `${path.join(".")}: ${message.slice(0, 200)}`);
  const message = faults.slice(0, 10).join("; ");
  if (error.issues.every(isInPolicyField)) throw invalidValue(message);
  const hasBothEncryptions = Boolean(given["KmsMasterKeyId"]) && given["SqsManagedSseEnabled"] === "true";
  throw sqsError(hasBothEncryptions ? "InvalidAttributeName" : "InvalidAttributeValue", message);
}

/** SQS reports a policy's faulty field as an invalid parameter. An unknown permission is the exception. */
function isInPolicyField({ code, path: [, field] }: z.core.$ZodIssue): boolean {
  return code === "unrecognized_keys" || (field !== undefined && field !== "redrivePermission");
}

/** Parses the attributes for an existing queue, whose kind cannot change. @throws {ApiError} */
export function parseChanges(queue: string, given: Readonly<Record<string, string>>): QueueAttributes {
  const { FifoQueue } = given;
  if (FifoQueue === undefined || Truth.safeParse(FifoQueue).data === isFifo(queue))
    return parseAttributes(queue, given);
  // SQS treats `FifoQueue` as an unknown attribute on a standard queue, so the error type differs.
  const type = isFifo(queue) ? "InvalidAttributeValue" : "InvalidAttributeName";
  throw sqsError(type, "FifoQueue: cannot change; create another queue");
}

const POLICIES = ["RedrivePolicy", "RedriveAllowPolicy"] as const;

/**
 * The policies exactly as the client set them, with whole ARNs and empty fields. They are kept because Terraform polls
 * until it reads back what it has set.
 */
export type GivenPolicies = { readonly [Name in (typeof POLICIES)[number]]?: object | null };

/** @param given has passed {@link parseAttributes} */
export function givenPolicies(given: Readonly<Record<string, string>>): GivenPolicies {
  const names = POLICIES.filter((name) => given[name] !== undefined);
  return Object.fromEntries(names.map((name) => [name, JSON.parse(given[name] || "null") as object | null]));
}
