import { ApiError, suggestsRetry } from "../errors.ts";

const LEGACY = "AWS.SimpleQueueService.";

/**
 * The HTTP status and the code of each error type. An SDK chooses its exception by the type, and shows the code, which
 * is that of the older XML protocol.
 */
const ERROR_TYPES = {
  AccessDenied: [403, "AccessDenied"],
  BatchEntryIdsNotDistinct: [400, `${LEGACY}BatchEntryIdsNotDistinct`],
  BatchRequestTooLong: [400, `${LEGACY}BatchRequestTooLong`],
  EmptyBatchRequest: [400, `${LEGACY}EmptyBatchRequest`],
  InternalFailure: [500, "InternalFailure"],
  InvalidAction: [400, "InvalidAction"],
  InvalidAttributeName: [400, "InvalidAttributeName"],
  InvalidAttributeValue: [400, "InvalidAttributeValue"],
  InvalidBatchEntryId: [400, `${LEGACY}InvalidBatchEntryId`],
  InvalidClientTokenId: [403, "InvalidClientTokenId"],
  InvalidMessageContents: [400, "InvalidMessageContents"],
  InvalidParameterValueException: [400, "InvalidParameterValue"],
  MissingRequiredParameterException: [400, "MissingParameter"],
  OverLimit: [403, "OverLimit"],
  QueueDoesNotExist: [400, `${LEGACY}NonExistentQueue`],
  QueueNameExists: [400, "QueueAlreadyExists"],
  ReceiptHandleIsInvalid: [404, "ReceiptHandleIsInvalid"],
  RequestThrottled: [403, "RequestThrottled"],
  ResourceNotFoundException: [404, "ResourceNotFoundException"],
  ServiceUnavailable: [503, "ServiceUnavailable"],
  SignatureDoesNotMatch: [403, "SignatureDoesNotMatch"],
  TooManyEntriesInBatchRequest: [400, `${LEGACY}TooManyEntriesInBatchRequest`],
  UnsupportedOperation: [400, `${LEGACY}UnsupportedOperation`],
} as const;

type ErrorType = keyof typeof ERROR_TYPES;

/** What a schema says about an absent field. */
export const REQUIRED = "is required";

/** Builds the error for an invalid request, with one of the error types that SQS defines. */
export function sqsError(type: ErrorType, message: string): ApiError {
  return new ApiError("bad_request", { message, details: { type } });
}

export function invalidValue(message: string): ApiError {
  return sqsError("InvalidParameterValueException", message);
}

/** Any error of the node, as SQS would report it. */
export function inSqsTerms(error: ApiError): { type: ErrorType; status: number; code: string } {
  const type = typeOf(error);
  const [status, code] = ERROR_TYPES[type];
  return { type, status, code };
}

function typeOf(error: ApiError): ErrorType {
  const { code, status, message, details = {} } = error;
  if (details["type"] !== undefined) return details["type"] as ErrorType;
  if (details["feature"] !== undefined) return "UnsupportedOperation";
  if (status === 401) return details["reason"] === "signature" ? "SignatureDoesNotMatch" : "InvalidClientTokenId";
  if (status === 403) return "AccessDenied";
  if (status === 429) return suggestsRetry(error) ? "RequestThrottled" : "OverLimit";
  if (status >= 500) return code === "internal" ? "InternalFailure" : "ServiceUnavailable";
  return message.endsWith(REQUIRED) ? "MissingRequiredParameterException" : "InvalidParameterValueException";
}
