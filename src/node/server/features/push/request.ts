import { createHmac } from "node:crypto";
import { unescape } from "node:querystring";
import type { JsonBytes } from "../../../../api/json-text.ts";
import { pushHeaders as names } from "../../../../library/client/push/headers.ts";
import type { PushTarget } from "../../../../core/queue/push-fields.ts";
import type { TakenMessage } from "../../../../core/queue/results.ts";
import { decodeSecret } from "../../../../api/text/webhook-secret.ts";
import { nativeData } from "../queues/traced-message.ts";
import { version } from "../../plumbing/base/version.ts";
import type { PushRequest } from "./endpoints.ts";

/** How many characters of a reply's body are quoted in a failure reason. */
const QUOTED_CHARACTERS = 300;
/** The minimum length of a piece of a secret that is redacted. Shorter pieces would match ordinary text. */
const MIN_HIDDEN = 4;

/** The URL without its credentials and query, which is safe to show in replies, logs and pages. */
export function shownUrl(href: string): string {
  const { origin, pathname } = new URL(href);
  return origin + pathname;
}

/** Builds the signed requests for one target, and redacts its secrets from the replies that failure reasons quote. */
export class RequestBuilder {
  private readonly url: URL;
  private readonly keys: readonly Uint8Array[];
  private readonly headers: Readonly<Record<string, string>>;
  private readonly hidden: readonly string[];

  constructor(
    private readonly queue: string,
    private readonly target: PushTarget,
    private readonly realTimeMs: () => number,
  ) {
    const url = (this.url = new URL(target.url));
    const secrets = [target.secret, target.previousSecret].filter((secret) => secret !== undefined);
    const credentials = url.username + url.password === "" ? "" : unescape(`${url.username}:${url.password}`);
    const basic = Buffer.from(credentials).toString("base64");
    this.keys = secrets.flatMap((secret) => decodeSecret(secret) ?? []);
    this.headers = {
      "user-agent": `mufakat/${version}`,
      ...(basic !== "" && { authorization: `Basic ${basic}` }),
      ...Object.fromEntries(target.headers.map(({ name, value }) => [name, value])),
      "content-type": "application/json",
      // Ask for no compression, because a failure reason quotes the reply's body.
      "accept-encoding": "identity",
      [names.queue]: encodeURIComponent(queue),
      [names.timeoutMs]: String(target.timeoutMs),
    };
    const query = url.search.slice(1);
    const whole = [...secrets, ...target.headers.map(({ value }) => value), basic, credentials, url.password];
    whole.push(query, unescape(query));
    // An endpoint may escape a secret that it echoes, which leaves only the runs of letters and digits unchanged. So
    // redact each such run too.
    const pieces = whole.flatMap((text) => [text, ...text.split(/[^\p{L}\d]+/u)]);
    this.hidden = [...new Set(pieces)].filter((piece) => piece.length >= MIN_HIDDEN);
    url.username = url.password = "";
  }

  /** @param id the message's id, which is the same on each attempt */
  build(
    id: string,
    taken: TakenMessage,
    startByMs: number,
    traceparent: string | undefined,
    ackToken: string,
  ): PushRequest {
    const { queue, url, target } = this;
    // The cast is safe: only validated JSON is published.
    const body = nativeData(taken.body as JsonBytes).bytes;
    const timestamp = String(Math.floor(this.realTimeMs() / 1000));
    const sign = (key: Uint8Array): string =>
      `v1,${createHmac("sha256", key).update(`${id}.${timestamp}.`).update(body).digest("base64")}`;
    const headers: Record<string, string> = {
      ...this.headers,
      "webhook-id": id,
      "webhook-timestamp": timestamp,
      "webhook-signature": this.keys.map(sign).join(" "),
      [names.ackToken]: ackToken,
      [names.attempt]: String(taken.attempt),
      [names.failures]: String(taken.history?.failures ?? 0),
      [names.lastAttempt]: String(taken.history?.isLastAttempt === true),
      [names.priority]: String(taken.priority),
      [names.publishedAtMs]: String(taken.publishedAtMs),
    };
    if (taken.groupKey !== undefined) headers[names.group] = encodeURIComponent(taken.groupKey);
    if (taken.origin !== undefined) headers[names.topic] = encodeURIComponent(taken.origin.topic);
    if (taken.origin?.key) headers[names.key] = encodeURIComponent(taken.origin.key);
    if (traceparent !== undefined) headers["traceparent"] = traceparent;
    return { queue, url, headers, body, startByMs, timeoutMs: target.timeoutMs };
  }

  /**
   * Returns the start of a reply's body on one line, with secrets redacted. Secrets are searched for in the whole body,
   * so that a secret which straddles the truncation point is also hidden.
   */
  quote(body: string, { headers }: PushRequest): string {
    const units = body.slice(0, QUOTED_CHARACTERS).replaceAll("\0", " ").split("");
    // Redact the signature too, because anyone who read it could replay the request.
    const signatures = headers["webhook-signature"]?.split(/[^\p{L}\d]+/u) ?? [];
    for (const piece of [...this.hidden, ...signatures.filter(({ length }) => length >= MIN_HIDDEN)]) {
      for (let at = body.indexOf(piece); at >= 0 && at < units.length; at = body.indexOf(piece, at + 1)) {
        units.fill("\0", at, at + piece.length);
      }
    }
    const text = units.join("").replace(/\0+/g, "[hidden]").toWellFormed();
    return text.replace(/[\s\p{C}]+/gu, " ").trim();
  }
}
