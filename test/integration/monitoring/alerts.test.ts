/** Evaluates the alert rules with promtool. Each scenario names all the alerts that fire in it. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../../support/cli/run-command.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { has } from "../../support/needs.ts";

const RULES = join(projectRoot, "deploy/monitoring/alerts.yaml");
const { groups } = Bun.YAML.parse(readFileSync(RULES, "utf8")) as {
  groups: { rules: { alert: string; expr: string; labels: { severity: string } }[] }[];
};
const rules = groups.flatMap((group) => group.rules);

/** There is a sample for each minute, and the alerts are read at the last one. */
const MINUTES = 70;
const rising = (perMinute: number): string => `0+${perMinute}x${MINUTES}`;
const inDays = (days: number): number => MINUTES * 60 + days * 86_400;
const VANISHING = "1x60 stale";

/** A key is a metric without `mufakat_`, then any labels. A value is a constant, or samples in promtool's notation. */
type Series = Readonly<Record<string, number | string>>;

const nodes = (...values: (number | string)[]): Series =>
  Object.fromEntries(values.map((value, at) => [`up instance=node${at + 1}`, value]));
const slow = (name: string): Series => ({ [`${name} le=1`]: rising(0), [`${name} le=+Inf`]: rising(60) });
const lostQuorum = { ledger_validators_reached: 0, ledger_validators_needed: 3, ledger_signs: 0 };
const unanchored = { audit_unanchored: 5, ledger_entries_total: 9 };

const certificates = [
  ["certificate", "CertificateExpiring"],
  ["client_certificate", "ClientCertificateExpiring"],
  ["ca", "CaExpiring"],
] as const;

const scenarios: readonly (readonly [what: string, series: Series, ...alerts: string[]])[] = [
  ["all nodes are up", nodes(1, 1, 1)],
  ["one of three nodes is down", nodes(1, 1, 0), "NodeDown"],
  ["two of four nodes are down", nodes(1, 1, 0, 0), "NodeDown", "ClusterDown"],
  ["all nodes are down", nodes(0, 0, 0), "NodeDown", "ClusterDown"],
  ["all targets vanish", nodes(VANISHING, VANISHING, VANISHING), "ClusterDown"],
  ["the targets of one of two clusters vanish", { "up job=mufakat-b": VANISHING }, "ClusterDown"],
  ["there has never been a target", nodes("_"), "ClusterDown"],
  ["a majority vanishes", { ...nodes(1, VANISHING, VANISHING), "raft_is_leader group=0": 0 }, "NoLeader"],
  ["another node leads", { raft_is_leader: 0, "raft_is_leader instance=node2": 1 }],
  ["a replica is missing", { replicas_in_sync: 2, replicas_wanted: 3 }, "UnderReplicated"],
  ["a member is cut off", { members_unreached: 1 }, "MembersUnreached"],
  ["elections repeat", { raft_elections_total: rising(1) }, "FrequentElections"],
  ["a shard is lost", { shard_lost: 1 }, "ShardLost"],
  ["a group has stopped", { group_stopped: 1 }, "GroupStopped"],
  ["a disk is full", { disk_full: 2 }, "DiskFull"],
  ["memory is short", { memory_short: 1 }, "MemoryShort"],
  ["a snapshot is damaged", { repairs_total: 0, "snapshots_damaged group=1": 1 }, "DiskDamaged"],
  ["a log was repaired", { repairs_total: 1, "repairing group=1": 1 }, "DiskDamaged"],
  ["a disk is slow", slow("log_fsync_seconds_bucket"), "SlowDisk"],
  ["one disk is much slower than the others", { "unfit_to_lead reason=slow_disk": 1 }, "UnfitToLead"],
  ["a clock is ten minutes behind", { clock_skew_seconds: -600 }, "ClockSkew"],
  ["a clock is slightly ahead", { clock_skew_seconds: 0.2 }],
  ["replication is slow", slow("replication_duration_seconds_bucket"), "SlowReplication"],
  ["turns are long", { engine_long_turns_total: rising(120) }, "LongTurns"],
  ["snapshots fail", { snapshots_failed_total: rising(1) }, "SnapshotsFailing"],
  ["requests fail", { "requests_total operation=locks.acquire status=503": rising(9) }, "ServerErrors"],
  ["readiness checks fail", { "requests_total operation=node.readiness status=503": rising(9) }],
  ["clients keep delaying writes", { near_cache_slow_clients_total: rising(1) }, "NearCacheSlowClients"],
  ["a client with a near cache was killed", { near_cache_slow_clients_total: "0x66 1x3" }],
  ["a message waits", { queue_oldest_ready_age_seconds: 1000, queue_paused: 0 }, "QueueStalled"],
  ["a message waits in a paused queue", { queue_oldest_ready_age_seconds: 1000, queue_paused: 1 }],
  ["a queue has dead letters", { queue_dead_messages: 1 }, "DeadLetters"],
  ["a bounded queue fills", { queue_fill_ratio: 0.9 }, "QueueNearBound"],
  ["a bounded queue is half full", { queue_fill_ratio: 0.5 }],
  ["a backlog fills a topic", { topic_fill_ratio: 0.9, topic_backlog_age_seconds: 60 }, "TopicNearLimit"],
  ["a subscription is stuck", { topic_fill_ratio: 0.1, topic_backlog_age_seconds: 400 }, "SubscriptionStalled"],
  ["a subscription is a minute behind", { topic_fill_ratio: 0.5, topic_backlog_age_seconds: 60 }],
  [
    "a full queue blocks a store's effects",
    { store_blocked_effects: 3, store_effects_fill_ratio: 0.1 },
    "EffectsBlocked",
  ],
  ["effects are blocked for two minutes", { store_blocked_effects: "0x67 3x2" }],
  [
    "effects pile up before a slow target",
    { store_blocked_effects: 0, store_effects_fill_ratio: 0.9 },
    "EffectsNearLimit",
  ],
  ["a shard fills with keys", { stores_fill_ratio: 0.9 }, "StoresNearLimit"],
  ["a shard of stores is half full", { stores_fill_ratio: 0.5 }],
  ["a job waits", { job_queue_oldest_waiting_age_seconds: 1000, job_queue_paused: 0 }, "JobsWaiting"],
  ["a job waits in a paused queue", { job_queue_oldest_waiting_age_seconds: 1000, job_queue_paused: 1 }],
  ["the endpoint of a push stays down", { push_stall_seconds: 400 }, "PushStalled"],
  ["a job queue has no worker", { job_queue_no_worker: 1 }, "JobsWithoutWorker"],
  ["jobs keep failing", { job_queue_failed_total: rising(1) }, "JobsFailing"],
  ["a job has failed", { job_queue_failed_total: "0x60 1x9" }],
  ["a shard fills with jobs", { jobs_fill_ratio: 0.9 }, "JobsNearLimit"],
  ["job queues are omitted", { queues_omitted: 0, job_queues_omitted: 1 }, "QueuesOmitted"],
  ["queues are omitted", { queues_omitted: 1 }, "QueuesOmitted"],
  ["a survey fails", { queue_survey_success: 0 }, "QueuesUnreadable"],
  ["a Redis primary is down", { redis_up: 0 }, "RedisDown"],
  ["a Redis replica is missing", { redis_replicas: 1, redis_replicas_wanted: 2 }, "RedisUnderReplicated"],
  ["the sentinels disagree", { redis_up: 1, redis_problems: 1, redis_conflicts: 1 }, "RedisConflict"],
  ["a Redis replica evicts keys", { redis_up: 1, redis_problems: 1 }, "RedisUnfit"],
  ["no validator signs", { ...lostQuorum, ledger_closed: 0 }, "LedgerNoQuorum", "LedgerNotSigning"],
  ["the ledger is closed", { ...lostQuorum, ...unanchored, ledger_closed: 1 }, "LedgerClosed"],
  ["a validator equivocates", { ledger_liars: 1 }, "LedgerEquivocation"],
  ["views change", { ledger_view: rising(1) }, "LedgerViewChanges"],
  ...certificates.flatMap(([name, alert]) => {
    const [expiry, renewal] = [`${name}_expiry_timestamp_seconds`, `${name}_renewal_timestamp_seconds`];
    return [
      [`a six-day ${name} is new`, { [expiry]: inDays(6), [renewal]: inDays(4.5) }],
      [`a six-day ${name} is due`, { [expiry]: inDays(1.4), [renewal]: inDays(-0.1) }, alert],
    ] as const;
  }),
  ["a file is new", { certificate_file_unusable: 0, certificate_restart_needed: 1 }, "CertificateNotLoaded"],
  ["a token expires soon", { tokens_expiring: 1 }, "TokenExpiring"],
  ["a token for a few minutes expires", { tokens_expiring: "0x55 1x14" }],
  ["no backups are wanted", { backup_last_success_timestamp_seconds: 0, backup_expected_since_timestamp_seconds: 0 }],
  [
    "a backup token has never worked",
    { backup_last_success_timestamp_seconds: 0, backup_expected_since_timestamp_seconds: inDays(-2) },
    "BackupOverdue",
  ],
  ["requests are denied", { access_denials_total: rising(120) }, "AccessDenials"],
  ["the audit log fails", { audit_failing: 1 }, "AuditFailing"],
  ["audit lines are lost", { audit_failing: 0, audit_lost_total: rising(1) }, "AuditFailing"],
  ["the audit log is damaged", { audit_damaged: 1 }, "AuditDamaged"],
  ["anchors stop", { ...unanchored, ledger_closed: 0 }, "AuditUnanchored"],
  ["spans are dropped", { trace_spans_total: rising(9), trace_spans_exported_total: rising(1) }, "SpansDropped"],
];

function inputOf([key, value]: [string, number | string]): object {
  const [name = "", ...pairs] = key.split(" ");
  const labels = { job: "mufakat", instance: "node1", ...Object.fromEntries(pairs.map((pair) => pair.split("="))) };
  const selector = Object.entries(labels).map(([label, text]) => `${label}=${JSON.stringify(text)}`);
  const values = typeof value === "number" ? `${value}x${MINUTES}` : value;
  return { series: `${name === "up" ? name : `mufakat_${name}`}{${selector.join()}}`, values };
}

test("every rule fires in a scenario, and an outage is critical", () => {
  const fired = new Set(scenarios.flatMap(([, , ...alerts]) => alerts.map((alert) => `Mufakat${alert}`)));
  expect(new Set(rules.map(({ alert }) => alert))).toEqual(fired);
  expect(rules).toContainEqual(
    expect.objectContaining({ alert: "MufakatClusterDown", labels: { severity: "critical" } }),
  );
});

test.if(has("promtool"))("backups are overdue only in a cluster that is meant to have them", async () => {
  using directory = temporaryDirectory();
  const { expr } = rules.find(({ alert }) => alert === "MufakatBackupOverdue")!;
  // These scenarios last longer than the others.
  const ago = (hours: number): number => (60 - hours) * 3600;
  const cases: [what: string, last: string, expectedSince: number, isOverdue: boolean][] = [
    ["no backups are wanted", "0x720", 0, false],
    ["there was one, by hand", `0x120 ${ago(50)}x600`, 0, false],
    ["the token is new", "0x720", ago(25), false],
    ["the token has never worked", "0x720", ago(27), true],
    ["last night's backup is there", `${ago(25)}x720`, 1, false],
    ["last night's backup failed", `${ago(27)}x720`, 1, true],
    ["a new token does not help", `${ago(27)}x720`, ago(1), true],
    ["backups without a backup token have stopped", `${ago(59)}x300 ${ago(35)}x420`, 0, true],
  ];
  const tests = cases.map(([what, last, expectedSince, isOverdue]) => ({
    interval: "5m",
    input_series: [
      ["backup_last_success_timestamp_seconds", last],
      ["backup_expected_since_timestamp_seconds", `${expectedSince}x720`],
    ].map((series) => inputOf(series as [string, string])),
    promql_expr_test: [
      {
        expr: `group(${expr}) # ${what}`,
        eval_time: "60h",
        exp_samples: isOverdue ? [{ labels: "{}", value: 1 }] : [],
      },
    ],
  }));
  const file = join(directory.path, "tests.json");
  writeFileSync(file, JSON.stringify({ evaluation_interval: "60h", tests }));
  const { code, stdout, stderr } = await runCommand(["promtool", "test", "rules", file], 110_000);
  expect(code, stdout + stderr).toBe(0);
});

test.if(has("promtool"))("each scenario fires exactly its alerts", async () => {
  using directory = temporaryDirectory();
  const tests = scenarios.map(([what, series, ...alerts]) => ({
    interval: "1m",
    input_series: Object.entries({ ...nodes(1), ...series }).map(inputOf),
    promql_expr_test: [
      {
        // A failure quotes the expression, so its comment names the scenario.
        expr: `group by (alertname) (ALERTS{alertstate="firing"}) # ${what}`,
        eval_time: `${MINUTES}m`,
        exp_samples: alerts.map((alert) => ({ labels: `{alertname="Mufakat${alert}"}`, value: 1 })),
      },
    ],
  }));
  const file = join(directory.path, "tests.json");
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], evaluation_interval: "5m", tests }));
  const { code, stdout, stderr } = await runCommand(["promtool", "test", "rules", file], 110_000);
  expect(code, stdout + stderr).toBe(0);
});
