/** The JSON protocol of Amazon SQS. Its requests are a POST to any path, and a header names the action. */
import { actions, otherAction, readCredentials } from "../src/api/sqs/actions.ts";
import type { SqsCredentials } from "../src/node/server/features/sqs/credentials.ts";
import { type Front, HttpEndpoint } from "./http/exchange.ts";
import { rawPath } from "./http/input.ts";
import { closeIfSurplus } from "./http/replies.ts";
import { route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";
import { SqsExchange } from "./sqs/exchange.ts";
import { answerForm } from "./sqs/forms.ts";

/** The path of a queue's URL. SDKs of the XML protocol send no `X-Amz-Target`, and post a form here or to the root. */
const QUEUE_PATH = /^\/\d{12}\/[\w.-]+$/;
const PATHS: ReadonlyMap<string, string> = new Map(
  Object.keys(actions).map((name) => [`AmazonSQS.${name}`, `/sqs ${name}`]),
);
const OTHER = "/sqs Other";
const QUERY = "/sqs Query";

/**
 * Returns the internal path under which the router finds the action of an SQS request, or undefined for any other
 * request. The path contains a space, so no real URL can match it: see `routedPath`.
 */
export function sqsPath(request: Request, path: string): string | undefined {
  const target = request.headers.get("x-amz-target");
  if (target !== null) return PATHS.get(target) ?? OTHER;
  if ((path !== "/" && !QUEUE_PATH.test(path)) || request.method !== "POST") return undefined;
  return request.headers.get("content-type")?.startsWith("application/x-www-form-urlencoded") ? QUERY : undefined;
}

export function sqsRouter(front: Front, credentials: SqsCredentials): Router {
  const router = routerOf(front, [route("GET", "/sqs/credentials", readCredentials)]);
  for (const [name, operation] of Object.entries({ ...actions, Other: otherAction })) {
    const endpoint = new HttpEndpoint(front, route("POST", `/sqs ${name}`, operation));
    router.post(endpoint.route.pattern, ({ req: { raw }, env }) =>
      front.dispatcher.dispatch(new SqsExchange(endpoint, raw, rawPath(raw), env, credentials)),
    );
  }
  const statistics = front.dispatcher.statistics.route("POST", "/sqs/Query");
  router.post(QUERY, ({ req: { raw }, env }) => {
    const response = answerForm(raw);
    statistics.observe(response.status, 0);
    front.guard(raw);
    return closeIfSurplus(front.dispatcher, raw, env, response);
  });
  return router;
}
