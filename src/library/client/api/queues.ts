// Generated from src/api/ by `npm run openapi`. Do not edit.
import type { RawJson } from "../json.ts";
import type { Route } from "../transport.ts";

type DeliveredMessages = readonly {
  id: string;
  attempt: number;
  ack_token: string;
  data: RawJson;
  priority: number;
  group?: string;
  topic?: string;
  key?: string;
  published_at_ms: number;
  visibility_ms: number;
  failures?: number;
  last_attempt?: boolean;
}[];

type MessagePage = {
  queue: string;
  node: string;
  durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
  state: "ready" | "delayed" | "in_flight" | "dead";
  messages: readonly {
    id: string;
    data: RawJson;
    attempt: number;
    failures: number;
    priority: number;
    group?: string;
    topic?: string;
    key?: string;
    published_at_ms: number;
    due_in_ms: number;
    dead_reason?: "deliveries" | "expired";
    reason?: string;
  }[];
  next?: string;
};

type ListedQueues = readonly {
  queue: string;
  paused: boolean;
  ready: number;
  delayed: number;
  in_flight: number;
  dead: number;
  bytes: number;
  receivers: number;
  oldest_ready_ms: number | null;
  published: number;
  duplicates: number;
  delivered: number;
  acked: number;
  nacked: number;
  timed_out: number;
  returned: number;
  dead_lettered: number;
  redriven: number;
  purged: number;
  moved?: number;
  fifo?: boolean;
  retention_ms?: number;
  dead_letter_queue?: string;
  max_messages?: number;
  max_bytes?: number;
  push?: "working" | "throttled" | "down" | "failing";
}[];

export interface QueueOperations {
  /** Acknowledge a delivery and delete its message. */
  "queues.ack": {
    input: {
      ack_token?: string | undefined;
      ack_tokens?: readonly string[] | undefined;
      request_id?: string | undefined;
    };
    output:
      | {
          status: "acknowledged";
          queue: string;
          node: string;
          durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
        }
      | {
          status: "acknowledged" | "partial";
          node: string;
          durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
          results: readonly (
            | "acknowledged"
            | "unknown_receipt"
            | "stale_attempt"
            | "no_leader"
            | "store_unavailable"
            | "group_stopped"
            | "disk_full"
            | "store_full"
            | "outcome_unknown"
          )[];
        };
  };
  /** Report a failed delivery. The message is redelivered after `delay` seconds or the queue's backoff. */
  "queues.nack": {
    input: {
      ack_token?: string | undefined;
      ack_tokens?: readonly string[] | undefined;
      request_id?: string | undefined;
      /** In seconds. */
      delay?: number | undefined;
      reason?: string | undefined;
      unstarted?: boolean | undefined;
      dead_letter?: boolean | undefined;
    };
    output:
      | {
          status: "returned" | "dead_lettered";
          queue: string;
          node: string;
          durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
        }
      | {
          status: "returned" | "partial";
          node: string;
          durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
          results: readonly (
            | "returned"
            | "dead_lettered"
            | "unknown_receipt"
            | "stale_attempt"
            | "no_leader"
            | "store_unavailable"
            | "group_stopped"
            | "disk_full"
            | "store_full"
            | "outcome_unknown"
          )[];
        };
  };
  /** Extend a delivery: its ack_token stays valid for `visibility` seconds from now. */
  "queues.extend": {
    input: {
      ack_token?: string | undefined;
      ack_tokens?: readonly string[] | undefined;
      request_id?: string | undefined;
      /** In seconds. */
      visibility?: number | undefined;
    };
    output:
      | {
          status: "extended";
          queue: string;
          node: string;
          durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
        }
      | {
          status: "extended" | "partial";
          node: string;
          durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
          results: readonly (
            | "extended"
            | "unknown_receipt"
            | "stale_attempt"
            | "no_leader"
            | "store_unavailable"
            | "group_stopped"
            | "disk_full"
            | "store_full"
            | "outcome_unknown"
          )[];
        };
  };
  /** Publish any JSON value to a queue. */
  "queues.publish": {
    input: {
      queue: string;
      data: unknown;
      /** In seconds. */
      delay?: number | undefined;
      priority?: number | undefined;
      /** In seconds. */
      expires?: number | undefined;
      group?: string | undefined;
      dedupe_id?: string | undefined;
      echo?: boolean | undefined;
      request_id?: string | undefined;
    };
    output: {
      status: "produced";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      replicas?: number;
      message?: RawJson;
      id: string;
      duplicate: boolean;
    };
  };
  /** Receive a message, waiting up to `wait` seconds for one. */
  "queues.receive": {
    input: {
      queue: string;
      /** In seconds. */
      wait?: number | undefined;
      /** In seconds. */
      visibility?: number | undefined;
      with_failures?: boolean | undefined;
    };
    output:
      | {
          status: "consumed";
          queue: string;
          node: string;
          durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
          id: string;
          attempt: number;
          ack_token: string;
          data: RawJson;
          priority: number;
          group?: string;
          topic?: string;
          key?: string;
          published_at_ms: number;
          visibility_ms: number;
          failures?: number;
          last_attempt?: boolean;
          message: RawJson;
        }
      | {
          status: "empty";
          queue: string;
          node: string;
          durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
        };
  };
  /** Publish several messages atomically. */
  "queues.publishBatch": {
    input: {
      queue: string;
      messages: readonly {
        data: unknown;
        /** In seconds. */
        delay?: number | undefined;
        priority?: number | undefined;
        /** In seconds. */
        expires?: number | undefined;
        group?: string | undefined;
        dedupe_id?: string | undefined;
      }[];
      request_id?: string | undefined;
    };
    output: {
      status: "produced";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      replicas?: number;
      ids: readonly string[];
      duplicates: readonly number[];
    };
  };
  /** Receive up to `max` messages, waiting up to `wait` seconds for the first. */
  "queues.receiveBatch": {
    input: {
      queue: string;
      max?: number | undefined;
      /** In seconds. */
      wait?: number | undefined;
      /** In seconds. */
      visibility?: number | undefined;
      with_failures?: boolean | undefined;
    };
    output: {
      status: "consumed" | "empty";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      messages: DeliveredMessages;
    };
  };
  /** Acknowledge a worker's finished messages and receive up to `credit` more, in one step. */
  "queues.subscribe": {
    input: {
      queue: string;
      subscription: number;
      epoch: number;
      credit: number;
      /** In seconds. */
      wait?: number | undefined;
      /** In seconds. */
      visibility?: number | undefined;
      ack_tokens?: readonly string[] | undefined;
      held?: readonly string[] | undefined;
      with_failures?: boolean | undefined;
      worker?: { name: string; capacity: number; stopping?: boolean | undefined } | undefined;
    };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      results: readonly ("acknowledged" | "stale_attempt" | "unknown_receipt")[];
      messages: DeliveredMessages;
    };
  };
  /** Get a queue's message counts and lifetime counters. */
  "queues.stats": {
    input: { queue: string };
    output: {
      queue: string;
      paused: boolean;
      ready: number;
      delayed: number;
      in_flight: number;
      dead: number;
      bytes: number;
      receivers: number;
      oldest_ready_ms: number | null;
      published: number;
      duplicates: number;
      delivered: number;
      acked: number;
      nacked: number;
      timed_out: number;
      returned: number;
      dead_lettered: number;
      redriven: number;
      purged: number;
      moved?: number;
      fifo?: boolean;
      retention_ms?: number;
      dead_letter_queue?: string;
      max_messages?: number;
      max_bytes?: number;
      push?: "working" | "throttled" | "down" | "failing";
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
    };
  };
  /** Get a queue's counts and backlog over the last hour or day, as this node has recorded them. */
  "queues.timeSeries": {
    input: { queue: string; range?: "hour" | "day" | undefined };
    output: {
      queue: string;
      node_id: string;
      now_ms: number;
      step_ms: number;
      points: readonly {
        at_ms: number;
        added: number;
        completed: number;
        failed: number;
        depth: number;
        oldest_wait_ms: number;
        partial?: true;
      }[];
      beyond_limit: boolean;
    };
  };
  /** List a queue's workers by name. */
  "queues.workers": {
    input: { queue: string };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      workers: readonly {
        name: string;
        subscription: number;
        in_flight: number;
        capacity: number;
        stopping: boolean;
        last_seen_ms: number;
      }[];
      truncated: boolean;
    };
  };
  /** List dead letters: messages that failed or expired. */
  "queues.dead": {
    input: { queue: string; after?: string | undefined; limit?: number | undefined };
    output: MessagePage;
  };
  /** List messages without receiving them. */
  "queues.browse": {
    input: {
      queue: string;
      after?: string | undefined;
      limit?: number | undefined;
      state?: "ready" | "delayed" | "in_flight" | "dead" | undefined;
    };
    output: MessagePage;
  };
  /** List queues by name, a page at a time. */
  "queues.list": {
    input: { prefix?: string | undefined; after?: string | undefined; limit?: number | undefined };
    output: {
      queues: ListedQueues;
      next?: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
    };
  };
  /** List the queues and job queues that take the most space on the nodes, the largest first. */
  "queues.largest": {
    input: Record<string, never>;
    output: {
      queues: readonly { queue: string; kind: "messages" | "jobs"; bytes: number; mostly: string; full?: boolean }[];
    };
  };
  /** Get the bounds of the queues that have none of their own. */
  "queues.defaults": {
    input: Record<string, never>;
    output: { node: string; max_messages: number; max_bytes: number; partial?: true };
  };
  /** Bound every queue that has no bound of its own. 0 removes a bound, and an omitted one stays. */
  "queues.setDefaults": {
    input: { max_messages?: number | undefined; max_bytes?: number | undefined };
    output: { node: string; max_messages: number; max_bytes: number; partial?: true };
  };
  /** Get a queue's settings. */
  "queues.settings": {
    input: { queue: string; include?: "sources" | undefined };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      visibility_ms: number;
      max_deliveries: number;
      backoff_ms: number;
      max_backoff_ms: number;
      dedupe_window_ms: number;
      max_in_flight: number;
      rate_limit: number;
      rate_interval_ms: number;
      expires_ms: number;
      max_messages?: number;
      max_bytes?: number;
      fifo?: boolean;
      retention_ms?: number;
      dead_letter_queue?: string;
      source_queues?: readonly string[];
    };
  };
  /** Change a queue's settings. Omitted settings keep their values. */
  "queues.configure": {
    input: {
      queue: string;
      /** In seconds. */
      visibility?: number | undefined;
      max_deliveries?: number | undefined;
      /** In seconds. */
      backoff?: number | undefined;
      /** In seconds. */
      max_backoff?: number | undefined;
      /** In seconds. */
      dedupe_window?: number | undefined;
      max_in_flight?: number | undefined;
      rate_limit?: number | undefined;
      /** In seconds. */
      rate_interval?: number | undefined;
      /** In seconds. */
      expires?: number | undefined;
      max_messages?: number | undefined;
      max_bytes?: number | undefined;
      request_id?: string | undefined;
    };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      visibility_ms: number;
      max_deliveries: number;
      backoff_ms: number;
      max_backoff_ms: number;
      dedupe_window_ms: number;
      max_in_flight: number;
      rate_limit: number;
      rate_interval_ms: number;
      expires_ms: number;
      max_messages?: number;
      max_bytes?: number;
    };
  };
  /** Drop all ready and delayed messages, or all dead letters. Messages in flight are kept. */
  "queues.purge": {
    input: { queue: string; part?: "live" | "dead" | undefined; request_id?: string | undefined };
    output: {
      status: "purged";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      purged: number;
    };
  };
  /** Delete a queue with all its messages, dedupe ids, settings and schedules. A later publish starts a new one. */
  "queues.delete": {
    input: { queue: string; request_id?: string | undefined };
    output: {
      status: "deleted";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      purged: number;
    };
  };
  /** Make the oldest dead letters ready again, as if they had never been delivered. */
  "queues.redrive": {
    input: { queue: string; max?: number | undefined; request_id?: string | undefined };
    output: {
      status: "redriven";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      redriven: number;
      dead_letter_queue?: string;
    };
  };
  /** Pause deliveries. All other operations keep working. */
  "queues.pause": {
    input: { queue: string; request_id?: string | undefined };
    output: {
      status: "paused";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
    };
  };
  /** Resume deliveries. */
  "queues.resume": {
    input: { queue: string; request_id?: string | undefined };
    output: {
      status: "resumed";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
    };
  };
  /** Find messages by their data, their last failure or their time. */
  "queues.search": {
    input: {
      queue: string;
      anywhere?: string | undefined;
      text?: string | undefined;
      field?: string | undefined;
      value?: unknown;
      error?: string | undefined;
      error_group?: string | undefined;
      since_ms?: number | undefined;
      until_ms?: number | undefined;
      after?: string | undefined;
      id?: string | undefined;
      state?: "ready" | "delayed" | "in_flight" | "dead" | undefined;
      order?: "oldest" | "newest" | undefined;
      limit?: number | undefined;
    };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      messages: readonly {
        state: "ready" | "delayed" | "in_flight" | "dead";
        id: string;
        data: RawJson;
        attempt: number;
        failures: number;
        priority: number;
        group?: string;
        topic?: string;
        key?: string;
        published_at_ms: number;
        due_in_ms: number;
        dead_reason?: "deliveries" | "expired";
        reason?: string;
        dead_at_ms?: number;
      }[];
      scanned: number;
      next?: string;
    };
  };
  /** Count a queue's dead letters, or its failed messages in another state, by their error. */
  "queues.errors": {
    input: {
      queue: string;
      anywhere?: string | undefined;
      text?: string | undefined;
      field?: string | undefined;
      value?: unknown;
      error?: string | undefined;
      error_group?: string | undefined;
      since_ms?: number | undefined;
      until_ms?: number | undefined;
      after?: string | undefined;
      state?: "ready" | "delayed" | "in_flight" | "dead" | undefined;
    };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      groups: readonly { error: string; count: number; example: string; first_at_ms?: number; last_at_ms?: number }[];
      scanned: number;
      next?: string;
    };
  };
  /** Make the dead letters that match a filter ready again. */
  "queues.redriveMatches": {
    input: {
      queue: string;
      anywhere?: string | undefined;
      text?: string | undefined;
      field?: string | undefined;
      value?: unknown;
      error?: string | undefined;
      error_group?: string | undefined;
      since_ms?: number | undefined;
      until_ms?: number | undefined;
      after?: string | undefined;
      dry_run?: boolean | undefined;
    };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      count: number;
      skipped: number;
      remembered?: true;
      start?: string;
      scanned: number;
      next?: string;
    };
  };
  /** Drop the ready, delayed and dead messages that match a filter. */
  "queues.dropMatches": {
    input: {
      queue: string;
      anywhere?: string | undefined;
      text?: string | undefined;
      field?: string | undefined;
      value?: unknown;
      error?: string | undefined;
      error_group?: string | undefined;
      since_ms?: number | undefined;
      until_ms?: number | undefined;
      after?: string | undefined;
      dry_run?: boolean | undefined;
      state?: "ready" | "delayed" | "dead" | undefined;
      all?: boolean | undefined;
    };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      count: number;
      skipped: number;
      remembered?: true;
      start?: string;
      scanned: number;
      next?: string;
    };
  };
  /** Get a queue's push and the state of its endpoint, without secrets. */
  "queues.push": {
    input: { queue: string };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      push: {
        target: string;
        concurrency: number;
        timeout_ms: number;
        free_misses?: number;
        state: "working" | "throttled" | "down" | "failing";
        since_ms: number;
        in_flight: number;
        last_failure: { at_ms: number; reason: string } | null;
      } | null;
    };
  };
  /** Make the cluster POST each message to a URL. It replaces the queue's whole earlier push. */
  "queues.setPush": {
    input: {
      queue: string;
      url: string;
      secret: string;
      previous_secret?: string | undefined;
      headers?: Record<string, string> | undefined;
      concurrency?: number | undefined;
      /** In seconds. */
      request_timeout?: number | undefined;
      free_misses?: number | undefined;
      request_id?: string | undefined;
    };
    output: {
      status: "changed" | "unchanged";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      target: string;
      concurrency: number;
      timeout_ms: number;
      free_misses?: number;
    };
  };
  /** Stop pushing. The messages stay in the queue, and the requests under way may still finish. */
  "queues.stopPush": {
    input: { queue: string; request_id?: string | undefined };
    output: {
      status: "stopped" | "absent";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
    };
  };
  /** List the schedules of a queue. */
  "schedules.list": {
    input: { queue: string };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      schedules: readonly {
        schedule: string;
        cron: string;
        every_ms?: number;
        zone: string;
        missed: "once" | "skip";
        overlap?: "skip";
        skipped?: number;
        data: RawJson;
        delay_ms: number;
        priority: number;
        group?: string;
        expires_ms: number;
        fired_at_ms: number | null;
        next_at_ms: number | null;
      }[];
    };
  };
  /** Publish a message on a cron schedule or at an interval. Replaces any schedule with the same name. */
  "schedules.set": {
    input: {
      queue: string;
      schedule: string;
      cron?: string | undefined;
      /** In seconds. */
      every?: number | undefined;
      zone?: string | undefined;
      missed?: "once" | "skip" | undefined;
      overlap?: "allow" | "skip" | undefined;
      data: unknown;
      /** In seconds. */
      delay?: number | undefined;
      priority?: number | undefined;
      /** In seconds. */
      expires?: number | undefined;
      group?: string | undefined;
      request_id?: string | undefined;
    };
    output: {
      status: "scheduled";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      schedule: string;
      next_at_ms: number;
    };
  };
  /** Remove a schedule. Messages that it has published are kept. */
  "schedules.remove": {
    input: { queue: string; schedule: string; request_id?: string | undefined };
    output: {
      status: "removed";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      schedule: string;
    };
  };
  /** Get one message, in any state, without receiving it. */
  "queues.message": {
    input: { queue: string; id: string };
    output: {
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      state: "ready" | "delayed" | "in_flight" | "dead";
      id: string;
      data: RawJson;
      attempt: number;
      failures: number;
      priority: number;
      group?: string;
      topic?: string;
      key?: string;
      published_at_ms: number;
      due_in_ms: number;
      dead_reason?: "deliveries" | "expired";
      reason?: string;
    };
  };
  /** Drop one message that is ready, delayed or a dead letter. With `state`, only if it is in that state. */
  "queues.drop": {
    input: {
      queue: string;
      id: string;
      state?: "ready" | "delayed" | "dead" | undefined;
      request_id?: string | undefined;
    };
    output: {
      status: "dropped";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      id: string;
    };
  };
  /** Make one dead letter ready again, as if it had never been delivered. */
  "queues.redriveMessage": {
    input: { queue: string; id: string; request_id?: string | undefined };
    output: {
      status: "redriven";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      id: string;
    };
  };
  /** End one message's delay, or its wait for a retry. It needs the embedded queue store. */
  "queues.promoteMessage": {
    input: { queue: string; id: string; request_id?: string | undefined };
    output: {
      status: "ready";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      id: string;
    };
  };
  /** Make one ready or delayed message a dead letter, so that its group goes on. It keeps its last failure's reason. It needs the embedded queue store. */
  "queues.deadLetterMessage": {
    input: { queue: string; id: string; request_id?: string | undefined };
    output: {
      status: "dead";
      queue: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      id: string;
    };
  };
  /** List job queues by `PREFIX:NAME`, with their counts, a page at a time. */
  "jobs.list": {
    input: { prefix?: string | undefined; after?: string | undefined; limit?: number | undefined };
    output: {
      queues: readonly {
        queue: string;
        paused: boolean;
        waiting: number;
        delayed: number;
        waiting_children: number;
        active: number;
        completed: number;
        failed: number;
        oldest_waiting_ms: number;
        no_worker?: true;
        full?: true;
        totals: { completed: number; failed: number; stalled: number; added?: number; retried?: number };
      }[];
      next?: string;
    };
  };
  /** List the failed jobs that a job queue keeps, latest first. */
  "jobs.failures": {
    input: { queue: string; limit?: number | undefined };
    output: {
      queue: string;
      failures: readonly { id: string; name: string; reason: string; attempts: number; failed_at_ms: number }[];
    };
  };
  /** Get the size at which a job queue refuses new jobs. */
  "jobs.bound": {
    input: Record<string, never>;
    output: { max_bytes: number; partial?: true };
  };
  /** Bound the bytes of each job queue's jobs, in any state. 0 removes the bound. */
  "jobs.setBound": {
    input: { max_bytes: number };
    output: { max_bytes: number; partial?: true };
  };
  /** Run commands of `mufakat/bullmq` in order. The reply has the results of those that ran; send the others again. */
  "jobs.execute": {
    input: { key_prefix: string; commands: string; request_id?: string | undefined };
    output: { results: string };
  };
  /** Answer a query of `mufakat/bullmq`. With `wait`, wait until there is work, an event or a cancellation. */
  "jobs.ask": {
    input: {
      key_prefix: string;
      question: string;
      /** In seconds. */
      wait?: number | undefined;
    };
    output: { answer: string };
  };
  /** Add a job. For a duplicate, the reply has the id of the existing job. */
  "jobs.add": {
    input: {
      queue: string;
      name?: string | undefined;
      priority?: number | undefined;
      attempts?: number | undefined;
      backoff?:
        | {
            type?: "fixed" | "exponential" | undefined;
            /** In seconds. */
            delay: number;
            jitter?: number | undefined;
          }
        | undefined;
      group?:
        | {
            id: string;
            concurrency?: number | undefined;
            limit?:
              | {
                  max: number;
                  /** In seconds. */
                  duration: number;
                }
              | undefined;
          }
        | undefined;
      remove_on_complete?:
        | boolean
        | number
        | {
            count?: number | undefined;
            /** In seconds. */
            age?: number | undefined;
          }
        | undefined;
      remove_on_fail?:
        | boolean
        | number
        | {
            count?: number | undefined;
            /** In seconds. */
            age?: number | undefined;
          }
        | undefined;
      data?: unknown;
      id?: string | undefined;
      /** In seconds. */
      delay?: number | undefined;
      deduplication?:
        | {
            id: string;
            /** In seconds. */
            ttl?: number | undefined;
            extend?: boolean | undefined;
            replace?: boolean | undefined;
          }
        | undefined;
      request_id?: string | undefined;
    };
    output: { queue: string; after: string; id: string; duplicate?: boolean };
  };
  /** Add several jobs: all of them, or none. */
  "jobs.addBatch": {
    input: {
      queue: string;
      jobs: readonly {
        name?: string | undefined;
        priority?: number | undefined;
        attempts?: number | undefined;
        backoff?:
          | {
              type?: "fixed" | "exponential" | undefined;
              /** In seconds. */
              delay: number;
              jitter?: number | undefined;
            }
          | undefined;
        group?:
          | {
              id: string;
              concurrency?: number | undefined;
              limit?:
                | {
                    max: number;
                    /** In seconds. */
                    duration: number;
                  }
                | undefined;
            }
          | undefined;
        remove_on_complete?:
          | boolean
          | number
          | {
              count?: number | undefined;
              /** In seconds. */
              age?: number | undefined;
            }
          | undefined;
        remove_on_fail?:
          | boolean
          | number
          | {
              count?: number | undefined;
              /** In seconds. */
              age?: number | undefined;
            }
          | undefined;
        data?: unknown;
        id?: string | undefined;
        /** In seconds. */
        delay?: number | undefined;
        deduplication?:
          | {
              id: string;
              /** In seconds. */
              ttl?: number | undefined;
              extend?: boolean | undefined;
              replace?: boolean | undefined;
            }
          | undefined;
      }[];
      request_id?: string | undefined;
    };
    output: { queue: string; after: string; ids: readonly string[]; duplicates?: readonly number[] };
  };
  /** Add a job that waits for its `children`, which may have children too: all of them, or none. */
  "jobs.addFlow": {
    input: {
      queue: string;
      name?: string | undefined;
      priority?: number | undefined;
      attempts?: number | undefined;
      backoff?:
        | {
            type?: "fixed" | "exponential" | undefined;
            /** In seconds. */
            delay: number;
            jitter?: number | undefined;
          }
        | undefined;
      group?:
        | {
            id: string;
            concurrency?: number | undefined;
            limit?:
              | {
                  max: number;
                  /** In seconds. */
                  duration: number;
                }
              | undefined;
          }
        | undefined;
      remove_on_complete?:
        | boolean
        | number
        | {
            count?: number | undefined;
            /** In seconds. */
            age?: number | undefined;
          }
        | undefined;
      remove_on_fail?:
        | boolean
        | number
        | {
            count?: number | undefined;
            /** In seconds. */
            age?: number | undefined;
          }
        | undefined;
      data?: unknown;
      id?: string | undefined;
      /** In seconds. */
      delay?: number | undefined;
      children?:
        | readonly {
            queue?: string | undefined;
            name?: string | undefined;
            priority?: number | undefined;
            attempts?: number | undefined;
            backoff?:
              | {
                  type?: "fixed" | "exponential" | undefined;
                  /** In seconds. */
                  delay: number;
                  jitter?: number | undefined;
                }
              | undefined;
            group?:
              | {
                  id: string;
                  concurrency?: number | undefined;
                  limit?:
                    | {
                        max: number;
                        /** In seconds. */
                        duration: number;
                      }
                    | undefined;
                }
              | undefined;
            remove_on_complete?:
              | boolean
              | number
              | {
                  count?: number | undefined;
                  /** In seconds. */
                  age?: number | undefined;
                }
              | undefined;
            remove_on_fail?:
              | boolean
              | number
              | {
                  count?: number | undefined;
                  /** In seconds. */
                  age?: number | undefined;
                }
              | undefined;
            data?: unknown;
            id?: string | undefined;
            /** In seconds. */
            delay?: number | undefined;
            on_failure?: "wait" | "fail" | "ignore" | "remove" | "continue" | undefined;
            children?: readonly Record<string, unknown>[] | undefined;
          }[]
        | undefined;
      request_id?: string | undefined;
    };
    output: { queue: string; after: string; id: string; duplicate: boolean; ids: readonly string[] };
  };
  /** List jobs, state by state: finished ones latest first, and the others in the order in which they will run. */
  "jobs.browse": {
    input: {
      queue: string;
      state?: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed" | undefined;
      after?: string | undefined;
      limit?: number | undefined;
    };
    output: {
      queue: string;
      jobs: readonly {
        id: string;
        name: string;
        state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
        data: RawJson;
        result?: RawJson;
        reason?: string;
        stack?: readonly string[];
        progress?: RawJson;
        priority: number;
        attempts: number;
        attempts_made: number;
        stalls: number;
        group?: string;
        deduplication_id?: string;
        scheduler?: string;
        parent?: { queue: string; id: string };
        worker?: string;
        added_at_ms: number;
        due_at_ms?: number;
        started_at_ms?: number;
        finished_at_ms?: number;
        options: RawJson;
        version?: string;
      }[];
      scanned: number;
      next?: string;
    };
  };
  /** Get a job. With `wait`, wait that long for it to complete or fail. */
  "jobs.get": {
    input: {
      queue: string;
      id: string;
      /** In seconds. */
      wait?: number | undefined;
      after?: string | undefined;
    };
    output:
      | {
          queue: string;
          id: string;
          name: string;
          state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
          data: RawJson;
          result?: RawJson;
          reason?: string;
          stack?: readonly string[];
          progress?: RawJson;
          priority: number;
          attempts: number;
          attempts_made: number;
          stalls: number;
          group?: string;
          deduplication_id?: string;
          scheduler?: string;
          parent?: { queue: string; id: string };
          worker?: string;
          added_at_ms: number;
          due_at_ms?: number;
          started_at_ms?: number;
          finished_at_ms?: number;
          options: RawJson;
          version?: string;
          after?: string;
        }
      | { queue: string; id: string; state: "completed" | "failed"; result?: RawJson; reason?: string; removed: true };
  };
  /** Remove a job with its children, unless one of them is running or its parent waits for it. */
  "jobs.remove": {
    input: {
      queue: string;
      id: string;
      let_parent_run?: boolean | undefined;
      if_version?: string | undefined;
      request_id?: string | undefined;
    };
    output: { queue: string; id: string; status: "removed" };
  };
  /** Replace a job's data. An attempt that is under way keeps the old data. */
  "jobs.setData": {
    input: {
      queue: string;
      id: string;
      data: unknown;
      if_version?: string | undefined;
      request_id?: string | undefined;
    };
    output: { queue: string; id: string; status: "changed"; version?: string };
  };
  /** Read a job's log, the oldest row first. */
  "jobs.logs": {
    input: { queue: string; id: string; after?: string | undefined; limit?: number | undefined };
    output: { queue: string; id: string; total: number; next?: string; rows: readonly string[] };
  };
  /** Append a row to a job's log. */
  "jobs.log": {
    input: { queue: string; id: string; row: string; request_id?: string | undefined };
    output: { queue: string; id: string; total: number };
  };
  /** List the children of a job in a flow, with their results. */
  "jobs.children": {
    input: {
      queue: string;
      id: string;
      kind?: "processed" | "ignored" | "failed" | "unprocessed" | undefined;
      after?: string | undefined;
      limit?: number | undefined;
    };
    output: {
      queue: string;
      id: string;
      total: number;
      next?: string;
      children: readonly { queue: string; id: string; result?: RawJson; reason?: string }[];
    };
  };
  /** Run a failed or completed job again. */
  "jobs.retry": {
    input: {
      queue: string;
      id: string;
      reset_attempts?: boolean | undefined;
      if_version?: string | undefined;
      request_id?: string | undefined;
    };
    output: {
      queue: string;
      id: string;
      state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
    };
  };
  /** End a job's delay. */
  "jobs.promote": {
    input: { queue: string; id: string; if_version?: string | undefined; request_id?: string | undefined };
    output: {
      queue: string;
      id: string;
      state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
    };
  };
  /** Ask the worker of an active job to stop. If the worker dies first, the job fails. */
  "jobs.cancel": {
    input: {
      queue: string;
      id: string;
      reason?: string | undefined;
      if_version?: string | undefined;
      request_id?: string | undefined;
    };
    output: { queue: string; id: string; status: "cancelling" };
  };
  /** Get a job queue's counts, limits and workers. An unknown queue appears empty. */
  "jobs.stats": {
    input: { queue: string };
    output: {
      queue: string;
      paused: boolean;
      waiting: number;
      delayed: number;
      waiting_children: number;
      active: number;
      completed: number;
      failed: number;
      oldest_waiting_ms: number;
      no_worker?: true;
      full?: true;
      totals: { completed: number; failed: number; stalled: number; added?: number; retried?: number };
      exists: boolean;
      bytes: number;
      max_bytes: number;
      concurrency?: number;
      rate_limit?: { max: number; duration_ms: number };
      rate_limited_ms: number;
      workers: readonly { name: string; client: string }[];
      worker_count: number;
    };
  };
  /** Get a job queue's counts and backlog over the last hour or day, as this node has recorded them. */
  "jobs.timeSeries": {
    input: { queue: string; range?: "hour" | "day" | undefined };
    output: {
      queue: string;
      node_id: string;
      now_ms: number;
      step_ms: number;
      points: readonly {
        at_ms: number;
        added: number;
        completed: number;
        failed: number;
        depth: number;
        oldest_wait_ms: number;
        partial?: true;
      }[];
      beyond_limit: boolean;
    };
  };
  /** Start no further job of a queue. Active jobs go on, and new jobs are accepted. */
  "jobs.pause": {
    input: { queue: string; request_id?: string | undefined };
    output: { queue: string; paused: boolean };
  };
  /** Let a paused queue start jobs again. */
  "jobs.resume": {
    input: { queue: string; request_id?: string | undefined };
    output: { queue: string; paused: boolean };
  };
  /** Take jobs to run. With `wait`, wait that long for the first. */
  "jobs.claim": {
    input: {
      queue: string;
      max?: number | undefined;
      /** In seconds. */
      wait?: number | undefined;
      /** In seconds. */
      visibility?: number | undefined;
      worker?: string | undefined;
      max_stalls?: number | undefined;
      limiter?:
        | {
            max: number;
            /** In seconds. */
            duration: number;
          }
        | undefined;
      group?:
        | {
            concurrency?: number | undefined;
            limit?:
              | {
                  max: number;
                  /** In seconds. */
                  duration: number;
                }
              | undefined;
          }
        | undefined;
      request_id?: string | undefined;
    };
    output: {
      queue: string;
      jobs: readonly {
        id: string;
        name: string;
        state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
        data: RawJson;
        result?: RawJson;
        reason?: string;
        stack?: readonly string[];
        progress?: RawJson;
        priority: number;
        attempts: number;
        attempts_made: number;
        stalls: number;
        group?: string;
        deduplication_id?: string;
        scheduler?: string;
        parent?: { queue: string; id: string };
        worker?: string;
        added_at_ms: number;
        due_at_ms?: number;
        started_at_ms?: number;
        finished_at_ms?: number;
        options: RawJson;
        token: string;
      }[];
      visibility_ms: number;
      warnings?: readonly string[];
    };
  };
  /** Keep a claimed job for another `visibility`, report its progress, and learn whether it was cancelled. */
  "jobs.extend": {
    input: {
      queue: string;
      id: string;
      token: string;
      request_id?: string | undefined;
      /** In seconds. */
      visibility?: number | undefined;
      progress?: unknown;
    };
    output: {
      queue: string;
      id: string;
      state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
      cancelled: boolean;
      reason?: string;
    };
  };
  /** Complete several claimed jobs. Each succeeds or fails by itself. */
  "jobs.completeBatch": {
    input: { queue: string; jobs: readonly { id: string; token: string; result?: unknown }[] };
    output: { queue: string; results: readonly ("completed" | "stale_attempt" | "wrong_job_state" | "limit")[] };
  };
  /** Complete a claimed job. */
  "jobs.complete": {
    input: { queue: string; id: string; token: string; request_id?: string | undefined; result?: unknown };
    output: {
      queue: string;
      id: string;
      state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
    };
  };
  /** Fail the attempt of a claimed job. The job runs again after its backoff if it has attempts left. */
  "jobs.fail": {
    input: {
      queue: string;
      id: string;
      token: string;
      request_id?: string | undefined;
      reason?: string | undefined;
      stack?: string | undefined;
      retry?: boolean | undefined;
      /** In seconds. */
      delay?: number | undefined;
    };
    output: {
      queue: string;
      id: string;
      state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
      due_at_ms?: number;
    };
  };
  /** Return a claimed job without using up an attempt. */
  "jobs.release": {
    input: {
      queue: string;
      id: string;
      token: string;
      request_id?: string | undefined;
      /** In seconds. */
      delay?: number | undefined;
    };
    output: {
      queue: string;
      id: string;
      state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
    };
  };
  /** Find the jobs that meet all given conditions. A job can appear in more than one reply. */
  "jobs.search": {
    input: {
      queue: string;
      state?: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed" | undefined;
      id?: string | undefined;
      name?: string | undefined;
      anywhere?: string | undefined;
      text?: string | undefined;
      field?: string | undefined;
      value?: unknown;
      error?: string | undefined;
      error_group?: string | undefined;
      since_ms?: number | undefined;
      until_ms?: number | undefined;
      after?: string | undefined;
      order?: "oldest" | "newest" | undefined;
      limit?: number | undefined;
    };
    output: {
      queue: string;
      jobs: readonly {
        id: string;
        name: string;
        state: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed";
        data: RawJson;
        result?: RawJson;
        reason?: string;
        stack?: readonly string[];
        progress?: RawJson;
        priority: number;
        attempts: number;
        attempts_made: number;
        stalls: number;
        group?: string;
        deduplication_id?: string;
        scheduler?: string;
        parent?: { queue: string; id: string };
        worker?: string;
        added_at_ms: number;
        due_at_ms?: number;
        started_at_ms?: number;
        finished_at_ms?: number;
        options: RawJson;
        version?: string;
      }[];
      scanned: number;
      next?: string;
    };
  };
  /** Count the failed jobs by their error. Add up the counts of all replies. */
  "jobs.errors": {
    input: {
      queue: string;
      state?: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed" | undefined;
      id?: string | undefined;
      name?: string | undefined;
      anywhere?: string | undefined;
      text?: string | undefined;
      field?: string | undefined;
      value?: unknown;
      error?: string | undefined;
      error_group?: string | undefined;
      since_ms?: number | undefined;
      until_ms?: number | undefined;
      after?: string | undefined;
    };
    output: {
      queue: string;
      groups: readonly { error: string; count: number; example: string; first_at_ms?: number; last_at_ms?: number }[];
      scanned: number;
      next?: string;
    };
  };
  /** Run all matching failed or completed jobs again. A job that fails after the first request is left alone. */
  "jobs.retryMatches": {
    input: {
      queue: string;
      state?: "failed" | "completed" | undefined;
      id?: string | undefined;
      name?: string | undefined;
      anywhere?: string | undefined;
      text?: string | undefined;
      field?: string | undefined;
      value?: unknown;
      error?: string | undefined;
      error_group?: string | undefined;
      since_ms?: number | undefined;
      until_ms?: number | undefined;
      after?: string | undefined;
      reset_attempts?: boolean | undefined;
      dry_run?: boolean | undefined;
      request_id?: string | undefined;
    };
    output: {
      queue: string;
      dry_run: boolean;
      count: number;
      skipped: number;
      awaited?: number;
      start?: string;
      scanned: number;
      next?: string;
    };
  };
  /** Remove all matching jobs with their children: with an error but no state, only failed ones. A job that is added or changes its state after the first request is left alone. */
  "jobs.removeMatches": {
    input: {
      queue: string;
      state?: "waiting" | "delayed" | "waiting_children" | "active" | "completed" | "failed" | undefined;
      id?: string | undefined;
      name?: string | undefined;
      anywhere?: string | undefined;
      text?: string | undefined;
      field?: string | undefined;
      value?: unknown;
      error?: string | undefined;
      error_group?: string | undefined;
      since_ms?: number | undefined;
      until_ms?: number | undefined;
      after?: string | undefined;
      all?: boolean | undefined;
      let_parent_run?: boolean | undefined;
      dry_run?: boolean | undefined;
      request_id?: string | undefined;
    };
    output: {
      queue: string;
      dry_run: boolean;
      count: number;
      skipped: number;
      awaited?: number;
      start?: string;
      scanned: number;
      next?: string;
    };
  };
  /** List a queue's schedulers, the next due first. */
  "jobs.schedulers": {
    input: { queue: string; after?: string | undefined; limit?: number | undefined };
    output: {
      queue: string;
      schedulers: readonly {
        scheduler: string;
        name: string;
        data: RawJson;
        cron?: string;
        zone?: string;
        every_ms?: number;
        limit?: number;
        start_at_ms?: number;
        end_at_ms?: number;
        iterations: number;
        next_at_ms: number;
      }[];
      total: number;
      next?: string;
    };
  };
  /** Create or replace a scheduler. It adds its next job when a worker takes the present one. */
  "jobs.setScheduler": {
    input: {
      queue: string;
      scheduler: string;
      cron?: string | undefined;
      /** In seconds. */
      every?: number | undefined;
      zone?: string | undefined;
      limit?: number | undefined;
      start_at_ms?: number | undefined;
      end_at_ms?: number | undefined;
      data?: unknown;
      name?: string | undefined;
      priority?: number | undefined;
      attempts?: number | undefined;
      backoff?:
        | {
            type?: "fixed" | "exponential" | undefined;
            /** In seconds. */
            delay: number;
            jitter?: number | undefined;
          }
        | undefined;
      group?:
        | {
            id: string;
            concurrency?: number | undefined;
            limit?:
              | {
                  max: number;
                  /** In seconds. */
                  duration: number;
                }
              | undefined;
          }
        | undefined;
      remove_on_complete?:
        | boolean
        | number
        | {
            count?: number | undefined;
            /** In seconds. */
            age?: number | undefined;
          }
        | undefined;
      remove_on_fail?:
        | boolean
        | number
        | {
            count?: number | undefined;
            /** In seconds. */
            age?: number | undefined;
          }
        | undefined;
      request_id?: string | undefined;
    };
    output: { queue: string; scheduler: string; next_job: string; next_at_ms: number };
  };
  /** Add the next job of a scheduler that has stopped. A scheduler that has a next job stays as it is. */
  "jobs.restartScheduler": {
    input: { queue: string; scheduler: string; request_id?: string | undefined };
    output: { queue: string; scheduler: string; restarted: boolean; next_at_ms: number };
  };
  /** Remove a scheduler, and its next job if that is still delayed. */
  "jobs.removeScheduler": {
    input: { queue: string; scheduler: string; request_id?: string | undefined };
    output: { queue: string; scheduler: string; status: "removed" };
  };
  /** Get the first page of queues, as sampled within the last half second. */
  "queues.overview": {
    input: Record<string, never>;
    output: {
      queues: ListedQueues;
      next?: string;
      node: string;
      durability: "majority_disk" | "redis_always" | "redis_everysec" | "redis_memory";
      age_ms: number;
    };
  };
  /** Get the total backlog and rates of a range of queues, as this node sampled them in the last 15 minutes. */
  "queues.history": {
    input: { prefix?: string | undefined; after?: string | undefined; until?: string | undefined };
    output: {
      points: readonly {
        age_ms: number;
        ready: number;
        in_flight: number;
        delayed: number;
        dead: number;
        published: number;
        acked: number;
        failed: number;
      }[];
      beyond_limit: boolean;
    };
  };
}

export const queueRoutes: Record<keyof QueueOperations, Route> = {
  "queues.ack": { method: "POST", path: "/queue/ack", takesId: true },
  "queues.nack": { method: "POST", path: "/queue/nack", takesId: true },
  "queues.extend": { method: "POST", path: "/queue/extend", takesId: true },
  "queues.publish": {
    method: "POST",
    path: "/queue/{queue}",
    body: "data",
    takesId: true,
    sends: { data: true },
    returns: { message: true },
  },
  "queues.receive": {
    method: "GET",
    path: "/queue/{queue}",
    wait: ["wait", 0],
    returns: { data: true, message: true },
  },
  "queues.publishBatch": {
    method: "POST",
    path: "/queue/{queue}/batch",
    takesId: true,
    sends: { messages: { data: true } },
  },
  "queues.receiveBatch": {
    method: "POST",
    path: "/queue/{queue}/receive",
    wait: ["wait", 0],
    returns: { messages: { data: true } },
  },
  "queues.subscribe": {
    method: "POST",
    path: "/queue/{queue}/subscribe",
    wait: ["wait", 0],
    returns: { messages: { data: true } },
  },
  "queues.stats": { method: "GET", path: "/queue/{queue}/stats", isRead: true },
  "queues.timeSeries": { method: "GET", path: "/queue/{queue}/history", isRead: true },
  "queues.workers": { method: "GET", path: "/queue/{queue}/workers", isRead: true },
  "queues.dead": { method: "GET", path: "/queue/{queue}/dead", isRead: true, returns: { messages: { data: true } } },
  "queues.browse": {
    method: "GET",
    path: "/queue/{queue}/browse",
    isRead: true,
    returns: { messages: { data: true } },
  },
  "queues.list": { method: "GET", path: "/queues", isRead: true },
  "queues.largest": { method: "GET", path: "/queues/largest", isRead: true },
  "queues.defaults": { method: "GET", path: "/queues/defaults", isRead: true },
  "queues.setDefaults": { method: "PUT", path: "/queues/defaults" },
  "queues.settings": { method: "GET", path: "/queue/{queue}/settings", isRead: true },
  "queues.configure": { method: "PUT", path: "/queue/{queue}/settings", takesId: true },
  "queues.purge": { method: "POST", path: "/queue/{queue}/purge", takesId: true },
  "queues.delete": { method: "POST", path: "/queue/{queue}/delete", takesId: true },
  "queues.redrive": { method: "POST", path: "/queue/{queue}/redrive", takesId: true },
  "queues.pause": { method: "POST", path: "/queue/{queue}/pause", takesId: true },
  "queues.resume": { method: "POST", path: "/queue/{queue}/resume", takesId: true },
  "queues.search": {
    method: "POST",
    path: "/queue/{queue}/search",
    isRead: true,
    sends: { value: true },
    returns: { messages: { data: true } },
  },
  "queues.errors": { method: "POST", path: "/queue/{queue}/errors", isRead: true, sends: { value: true } },
  "queues.redriveMatches": {
    method: "POST",
    path: "/queue/{queue}/redrive-matches",
    takesKey: true,
    sends: { value: true },
  },
  "queues.dropMatches": { method: "POST", path: "/queue/{queue}/drop-matches", takesKey: true, sends: { value: true } },
  "queues.push": { method: "GET", path: "/queue/{queue}/push", isRead: true },
  "queues.setPush": { method: "PUT", path: "/queue/{queue}/push", takesId: true },
  "queues.stopPush": { method: "DELETE", path: "/queue/{queue}/push", takesId: true },
  "schedules.list": {
    method: "GET",
    path: "/queue/{queue}/schedules",
    isRead: true,
    returns: { schedules: { data: true } },
  },
  "schedules.set": { method: "PUT", path: "/queue/{queue}/schedules/{schedule}", takesId: true, sends: { data: true } },
  "schedules.remove": { method: "DELETE", path: "/queue/{queue}/schedules/{schedule}", takesId: true },
  "queues.message": { method: "GET", path: "/queue/{queue}/messages/{id}", isRead: true, returns: { data: true } },
  "queues.drop": { method: "DELETE", path: "/queue/{queue}/messages/{id}", takesId: true },
  "queues.redriveMessage": { method: "POST", path: "/queue/{queue}/messages/{id}/redrive", takesId: true },
  "queues.promoteMessage": { method: "POST", path: "/queue/{queue}/messages/{id}/promote", takesId: true },
  "queues.deadLetterMessage": { method: "POST", path: "/queue/{queue}/messages/{id}/dead-letter", takesId: true },
  "jobs.list": { method: "GET", path: "/jobs", isRead: true },
  "jobs.failures": { method: "GET", path: "/jobs/{queue}/failures", isRead: true },
  "jobs.bound": { method: "GET", path: "/job-bound", isRead: true },
  "jobs.setBound": { method: "PUT", path: "/job-bound" },
  "jobs.execute": { method: "POST", path: "/jobs/execute", takesId: true, attaches: ["commands", "results"] },
  "jobs.ask": { method: "POST", path: "/jobs/ask", wait: ["wait", 0], isRead: true },
  "jobs.add": { method: "POST", path: "/job-queue/{queue}/jobs", takesId: true, sends: { data: true } },
  "jobs.addBatch": { method: "POST", path: "/job-queue/{queue}/batch", takesId: true, sends: { jobs: { data: true } } },
  "jobs.addFlow": {
    method: "POST",
    path: "/job-queue/{queue}/flows",
    takesId: true,
    sends: {
      data: true,
      children: {
        data: true,
        children: {
          data: true,
          children: {
            data: true,
            children: {
              data: true,
              children: {
                data: true,
                children: {
                  data: true,
                  children: {
                    data: true,
                    children: {
                      data: true,
                      children: {
                        data: true,
                        children: {
                          data: true,
                          children: {
                            data: true,
                            children: {
                              data: true,
                              children: {
                                data: true,
                                children: {
                                  data: true,
                                  children: {
                                    data: true,
                                    children: {
                                      data: true,
                                      children: { data: true, children: { data: true, children: { data: true } } },
                                    },
                                  },
                                },
                              },
                            },
                          },
                        },
                      },
                    },
                  },
                },
              },
            },
          },
        },
      },
    },
  },
  "jobs.browse": {
    method: "GET",
    path: "/job-queue/{queue}/jobs",
    isRead: true,
    returns: { jobs: { data: true, result: true, progress: true, options: true } },
  },
  "jobs.get": {
    method: "GET",
    path: "/job-queue/{queue}/jobs/{id}",
    wait: ["wait", 0],
    isRead: true,
    returns: { data: true, result: true, progress: true, options: true },
  },
  "jobs.remove": { method: "DELETE", path: "/job-queue/{queue}/jobs/{id}", takesId: true },
  "jobs.setData": {
    method: "PUT",
    path: "/job-queue/{queue}/jobs/{id}/data",
    body: "data",
    takesId: true,
    sends: { data: true },
  },
  "jobs.logs": { method: "GET", path: "/job-queue/{queue}/jobs/{id}/logs", isRead: true },
  "jobs.log": { method: "POST", path: "/job-queue/{queue}/jobs/{id}/logs", takesId: true },
  "jobs.children": {
    method: "GET",
    path: "/job-queue/{queue}/jobs/{id}/children",
    isRead: true,
    returns: { children: { result: true } },
  },
  "jobs.retry": { method: "POST", path: "/job-queue/{queue}/jobs/{id}/retry", takesId: true },
  "jobs.promote": { method: "POST", path: "/job-queue/{queue}/jobs/{id}/promote", takesId: true },
  "jobs.cancel": { method: "POST", path: "/job-queue/{queue}/jobs/{id}/cancel", takesId: true },
  "jobs.stats": { method: "GET", path: "/job-queue/{queue}/stats", isRead: true },
  "jobs.timeSeries": { method: "GET", path: "/job-queue/{queue}/history", isRead: true },
  "jobs.pause": { method: "POST", path: "/job-queue/{queue}/pause", takesId: true },
  "jobs.resume": { method: "POST", path: "/job-queue/{queue}/resume", takesId: true },
  "jobs.claim": {
    method: "POST",
    path: "/job-queue/{queue}/claim",
    wait: ["wait", 0],
    takesId: true,
    returns: { jobs: { data: true, result: true, progress: true, options: true } },
  },
  "jobs.extend": {
    method: "POST",
    path: "/job-queue/{queue}/jobs/{id}/extend",
    takesId: true,
    sends: { progress: true },
  },
  "jobs.completeBatch": { method: "POST", path: "/job-queue/{queue}/complete", sends: { jobs: { result: true } } },
  "jobs.complete": {
    method: "POST",
    path: "/job-queue/{queue}/jobs/{id}/complete",
    takesId: true,
    sends: { result: true },
  },
  "jobs.fail": { method: "POST", path: "/job-queue/{queue}/jobs/{id}/fail", takesId: true },
  "jobs.release": { method: "POST", path: "/job-queue/{queue}/jobs/{id}/release", takesId: true },
  "jobs.search": {
    method: "POST",
    path: "/job-queue/{queue}/search",
    isRead: true,
    sends: { value: true },
    returns: { jobs: { data: true, result: true, progress: true, options: true } },
  },
  "jobs.errors": { method: "POST", path: "/job-queue/{queue}/errors", isRead: true, sends: { value: true } },
  "jobs.retryMatches": { method: "POST", path: "/job-queue/{queue}/retry", takesId: true, sends: { value: true } },
  "jobs.removeMatches": { method: "POST", path: "/job-queue/{queue}/remove", takesId: true, sends: { value: true } },
  "jobs.schedulers": {
    method: "GET",
    path: "/job-queue/{queue}/schedulers",
    isRead: true,
    returns: { schedulers: { data: true } },
  },
  "jobs.setScheduler": {
    method: "PUT",
    path: "/job-queue/{queue}/schedulers/{scheduler}",
    takesId: true,
    sends: { data: true },
  },
  "jobs.restartScheduler": { method: "POST", path: "/job-queue/{queue}/schedulers/{scheduler}/restart", takesId: true },
  "jobs.removeScheduler": { method: "DELETE", path: "/job-queue/{queue}/schedulers/{scheduler}", takesId: true },
  "queues.overview": { method: "GET", path: "/monitor/queues", isRead: true },
  "queues.history": { method: "GET", path: "/monitor/queues/history", isRead: true },
};
