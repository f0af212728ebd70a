import type { Operation, OperationInput } from "../../src/api/operation.ts";
import type { RequestControls } from "../../src/node/server/plumbing/http/request-controls.ts";
import type { Requester, Run, RunContext } from "../../src/node/server/plumbing/handlers/handler.ts";
import type { RawInput } from "../../src/node/server/plumbing/dispatch/validate.ts";

/** How an operation maps to HTTP. */
export interface Route extends RouteOptions {
  readonly method: "GET" | "POST" | "PUT" | "DELETE" | "OPTIONS";
  /** The path pattern. It appears in the labels of metrics, so its parameters must keep their released names. */
  readonly pattern: string;
  readonly operation: Operation;
  /** The input fields that the pattern's parameters fill, in order. */
  readonly segments: readonly string[];
  /** Builds the response in place of the operation's handler. The request is authorized first, like any other. */
  readonly respond?: Respond<never>;
}

interface RouteOptions {
  /** A version of the operation with the additional fields and errors that exist only over HTTP. */
  readonly variant?: Operation;
  /** Headers that set input fields. */
  readonly headers?: {
    /** Descriptions by header name, for OpenAPI. */
    readonly known: Readonly<Record<string, string>>;
    readonly read?: (input: RawInput, headers: Headers) => void;
    /** Wraps the call of `run`. It may call it several times, as a conditional write with several ETags needs. */
    readonly run?: (run: Run, operation: Operation, input: unknown, context: RunContext) => Promise<unknown>;
  };
  /** Describes when the reply is not JSON, for OpenAPI. */
  readonly otherReply?: string;
  /** A field taken from an optional last path segment that `routedPath` hides, or from a body of one word. */
  readonly tail?: string;
  /** A body field that cannot be combined with the optional last path segment (`tail`). */
  readonly insteadOfTail?: string;
  /**
   * Ignore the body if the optional last path segment (`tail`) is present. Legacy clients send the message as the body.
   */
  readonly ignoresBodyWithTail?: boolean;
  /** Allow requests without `Host`, as some health checks send them. */
  readonly withoutHost?: boolean;
  /** How long the handler may take, in ms, if the input does not say so. Such a handler cannot be cancelled. */
  readonly takesMs?: number;
  /** Another path for the same route. */
  readonly alias?: string;
}

/** What the HTTP server lets a route do with a request. Serverless platforms pass none of it. */
export type Controls = Partial<RequestControls> | undefined;

type Respond<Input> = (
  input: Input,
  http: {
    readonly request: Request;
    readonly path: string;
    readonly controls: Controls;
    readonly requester: Requester | undefined;
  },
) => Promise<Response>;

/** Declares one route in a subsystem's table of routes. */
export function route<O extends Operation>(
  method: Route["method"],
  pattern: string,
  operation: O,
  segments: readonly (keyof OperationInput<O> & string)[] = [],
  options: RouteOptions = {},
): Route {
  return { method, pattern, operation, segments, ...options };
}

/** A GET that builds its own response, for an operation of `api/documents.ts`. */
export function documentRoute<O extends Operation>(
  pattern: string,
  operation: O,
  respond: Respond<OperationInput<O>>,
): Route {
  return { ...route("GET", pattern, operation), respond };
}
