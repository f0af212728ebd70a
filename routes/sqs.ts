/** The JSON protocol of Amazon SQS. Its requests are a POST to any path, and a header names the action. */
import { actions, otherAction, readCredentials } from "../src/api/sqs/actions.ts";
import type { SqsCredentials } from "../src/server/sqs/credentials.ts";
import { type Front, HttpEndpoint } from "./http/exchange.ts";
import { rawPath } from "./http/input.ts";
import { closeIfSurplus } from "./http/replies.ts";
import { route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";
import { SqsExchange } from "./sqs/exchange.ts";
import { answerForm } from "./sqs/forms.ts";

/** SDKs of the XML protocol send no such header. They post a form to the root or to the queue's URL. */
const QUEUE_PATH = /^\/\d{12}\/[\w.-]+$/;
const PATHS: ReadonlyMap<string, string> = new Map(
  Object.keys(actions).map((name) => [`AmazonSQS.${name}`, `/sqs ${name}`]),
);
const OTHER = "/sqs Other";
const QUERY = "/sqs Query";

/**
 * The path under which the router finds the action, if the request is one of SQS. No URL contains its space: see
 * `routedPath`.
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
