// Generated from src/api/ by `npm run openapi`. Do not edit.
import type { RawJson } from "../json.ts";
import type { Route } from "../transport.ts";

export interface TopicOperations {
  /** Publish any JSON value to a topic's listeners and subscribed queues. */
  "topics.publish": {
    input: {
      topic: string;
      data: unknown;
      key?: string | undefined;
      dedupe_id?: string | undefined;
      request_id?: string | undefined;
    };
    output: { topic: string; position: number; duplicate: boolean };
  };
  /** Publish several events atomically, in their order. */
  "topics.publishBatch": {
    input: {
      topic: string;
      events: readonly { data: unknown; key?: string | undefined; dedupe_id?: string | undefined }[];
      request_id?: string | undefined;
    };
    output: { topic: string; positions: readonly number[]; duplicates: readonly number[] };
  };
  /** Read a topic's events after a position, waiting up to `wait` seconds for the first. */
  "topics.read": {
    input: {
      topic: string;
      after?: "start" | number | undefined;
      key?: string | undefined;
      limit?: number | undefined;
      /** In seconds. */
      wait?: number | undefined;
    };
    output: {
      topic: string;
      events: readonly { position: number; key?: string; published_at_ms: number; data: RawJson }[];
      next: number;
      gap: boolean;
      more: boolean;
    };
  };
  /** Copy each later event whose key matches into a queue. A repeat replaces the options. */
  "topics.subscribe": {
    input: {
      topic: string;
      queue: string;
      keys?: readonly string[] | undefined;
      group_by_key?: boolean | undefined;
      request_id?: string | undefined;
    };
    output: { status: "subscribed"; topic: string; queue: string; keys: readonly string[] };
  };
  /** End a subscription. The queue still gets the events published so far, unless `drop_backlog` is set. */
  "topics.unsubscribe": {
    input: { topic: string; queue: string; drop_backlog?: boolean | undefined; request_id?: string | undefined };
    output: { status: "unsubscribed"; topic: string; queue: string };
  };
  /** Change how long a topic keeps its events and their dedupe ids, or how many bytes of events. */
  "topics.configure": {
    input: {
      topic: string;
      /** In seconds. */
      retention?: number | undefined;
      max_bytes?: number | undefined;
      /** In seconds. */
      dedupe_window?: number | undefined;
      request_id?: string | undefined;
    };
    output: { topic: string; retention_ms: number; max_bytes: number; dedupe_window_ms?: number };
  };
  /** Get a topic's size, settings and subscriptions. An unknown topic appears empty. */
  "topics.stats": {
    input: { topic: string };
    output: {
      topic: string;
      retention_ms: number;
      max_bytes: number;
      dedupe_window_ms?: number;
      events: number;
      bytes: number;
      published: number;
      backlog_events: number;
      backlog_bytes: number;
      backlog_age_ms: number;
      subscriptions: readonly {
        queue: string;
        keys: readonly string[];
        group_by_key?: boolean;
        ending: boolean;
        backlog_events: number;
        backlog_bytes: number;
        backlog_age_ms: number;
      }[];
    };
  };
  /** List topics by name, a page at a time. */
  "topics.list": {
    input: {
      prefix?: string | undefined;
      after?: string | undefined;
      limit?: number | undefined;
      subscribed?: boolean | undefined;
      largest?: boolean | undefined;
    };
    output: {
      topics: readonly {
        topic: string;
        retention_ms: number;
        max_bytes: number;
        dedupe_window_ms?: number;
        events: number;
        bytes: number;
        published: number;
        backlog_events: number;
        backlog_bytes: number;
        backlog_age_ms: number;
        subscription_count: number;
      }[];
      next?: string;
    };
  };
}

export const topicRoutes: Record<keyof TopicOperations, Route> = {
  "topics.publish": { method: "POST", path: "/topic/{topic}", body: "data", takesId: true, sends: { data: true } },
  "topics.publishBatch": {
    method: "POST",
    path: "/topic/{topic}/batch",
    takesId: true,
    sends: { events: { data: true } },
  },
  "topics.read": {
    method: "GET",
    path: "/topic/{topic}",
    wait: ["wait", 0],
    isRead: true,
    returns: { events: { data: true } },
  },
  "topics.subscribe": { method: "PUT", path: "/topic/{topic}/queues/{queue}", takesId: true },
  "topics.unsubscribe": { method: "DELETE", path: "/topic/{topic}/queues/{queue}", takesId: true },
  "topics.configure": { method: "PUT", path: "/topic/{topic}/settings", takesId: true },
  "topics.stats": { method: "GET", path: "/topic/{topic}/stats", isRead: true },
  "topics.list": { method: "GET", path: "/topics", isRead: true },
};
