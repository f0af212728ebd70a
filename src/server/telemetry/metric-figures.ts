import { diskStates } from "../../engine/disk-report.ts";
import type { AccessGate } from "../access/gate.ts";
import type { CacheApi } from "../cache/cache-api.ts";
import type { ControlGroup, GroupStatus, NodeStatistics } from "../cluster/control-group.ts";
import type { HttpStatistics } from "./http-statistics.ts";
import type { LedgerService } from "../ledger/ledger-service.ts";
import type { QueueSurvey } from "../queues/metrics/queue-survey.ts";
import type { SpanCounts } from "./tracing/otlp-tracer.ts";

/** The objects that metrics are read from at scrape time. */
export interface MetricsSources {
  readonly group: Pick<ControlGroup, "status" | "state">;
  readonly statistics: () => NodeStatistics;
  readonly http: HttpStatistics;
  /** This and the following sources are absent if the node does not run the subsystem. */
  readonly queues?: (() => QueueCounts) | undefined;
  readonly queueSurvey?: QueueSurvey | undefined;
  readonly spans?: SpanCounts | undefined;
  readonly cache?: CacheApi | undefined;
  readonly ledger?: LedgerService | undefined;
  readonly audit?: readonly Figure[];
  readonly access?: AccessGate | undefined;
}

/** Totals over the shards that this node replicates. */
export interface QueueCounts {
  readonly queues: number;
  readonly messages: number;
  readonly bytes: number;
  readonly inFlight: number;
  readonly receivers: number;
}

export type Figure = readonly [
  name: string,
  type: "counter" | "gauge",
  help: string,
  read: (sources: MetricsSources) => number,
];

/** The metrics without labels. Names end in their unit, by Prometheus convention. */
export const figures: readonly Figure[] = [
  ["mufakat_raft_elections_total", "counter", "Elections that this node has started.", (s) => s.statistics().elections],
  [
    "mufakat_raft_leader_changes_total",
    "counter",
    "Changes of leader that this node has seen.",
    (s) => s.statistics().leaderChanges,
  ],
  [
    "mufakat_raft_transfers_total",
    "counter",
    "Leadership transfers started by this node.",
    (s) => s.statistics().transfers,
  ],
  [
    "mufakat_raft_transfers_failed_total",
    "counter",
    "Leadership transfers abandoned because the target did not take over in time.",
    (s) => s.statistics().transfersFailed,
  ],
  [
    "mufakat_configuration_changes_total",
    "counter",
    "Configuration changes that took effect on this node since startup.",
    (s) => s.statistics().configurationChanges,
  ],
  ["mufakat_raft_proposals_total", "counter", "Commands proposed by this node.", (s) => s.statistics().proposals],
  [
    "mufakat_raft_forwarded_total",
    "counter",
    "Commands forwarded to a leader on another node.",
    (s) => s.statistics().forwarded,
  ],
  [
    "mufakat_raft_read_rounds_total",
    "counter",
    "Quorum rounds started for linearizable reads.",
    (s) => s.statistics().readRounds,
  ],
  ["mufakat_repairs_total", "counter", "Damaged logs reset for repair at startup.", (s) => s.statistics().repairs],
  [
    "mufakat_repair_refilled_entries_total",
    "counter",
    "Log entries refilled by repair.",
    (s) => s.statistics().refilledEntries,
  ],
  [
    "mufakat_raft_applied_entries_total",
    "counter",
    "Log entries applied since the start.",
    (s) => s.statistics().appliedEntries,
  ],
  ["mufakat_snapshots_taken_total", "counter", "Snapshots that this node made.", (s) => s.statistics().snapshotsTaken],
  [
    "mufakat_snapshots_failed_total",
    "counter",
    "Snapshots that this node failed to take. The log grows until one succeeds.",
    (s) => s.statistics().snapshotsFailed,
  ],
  [
    "mufakat_snapshots_installed_total",
    "counter",
    "Snapshots installed from a leader because this node lagged too far.",
    (s) => s.statistics().snapshotsInstalled,
  ],
  [
    "mufakat_snapshots_refused_total",
    "counter",
    "Snapshots or chunks from a leader rejected for lack of space or for corruption.",
    (s) => s.statistics().snapshotsRefused,
  ],
  [
    "mufakat_snapshot_bytes_sent_total",
    "counter",
    "Bytes of snapshots sent to other nodes.",
    (s) => s.statistics().snapshotBytesSent,
  ],
  [
    "mufakat_lease_time_seconds",
    "gauge",
    "Lease time, which advances only while there is a leader.",
    (s) => s.group.status().leaseTimeMs / 1000,
  ],
  ["mufakat_log_flushes_total", "counter", "Flushes of the log, one fdatasync each.", (s) => s.statistics().flushes],
  ["mufakat_log_flushed_bytes_total", "counter", "Bytes flushed to the log.", (s) => s.statistics().flushedBytes],
  ["mufakat_log_flushed_entries_total", "counter", "Entries flushed to the log.", (s) => s.statistics().flushedEntries],
  [
    "mufakat_members_unreached",
    "gauge",
    "Members that this node has no connection to.",
    (s) => s.group.status().members.filter(({ connected, expected }) => !connected && !expected).length,
  ],
  [
    "mufakat_disk_full",
    "gauge",
    "1 if the disk has no space for the next log segment, 2 if only terms and votes can be written, else 0.",
    (s) => diskStates.indexOf(s.group.status().disk.state),
  ],
  [
    "mufakat_disk_sync_median_seconds",
    "gauge",
    "Median duration of the log's last 64 fdatasyncs, as reported to peers; 0 until there are 16.",
    (s) => s.group.status().disk.medianSyncUs / 1e6,
  ],
  ["mufakat_engine_turns_total", "counter", "Turns of the consensus loop.", (s) => s.statistics().turns],
  [
    "mufakat_engine_longest_turn_seconds",
    "gauge",
    "Longest turn of the consensus loop since the start.",
    (s) => s.statistics().longestTurnMs / 1000,
  ],
  [
    "mufakat_engine_longest_turn_wait_seconds",
    "gauge",
    "Longest delay between a turn becoming due and starting, since startup.",
    (s) => s.statistics().longestTurnWaitMs / 1000,
  ],
  [
    "mufakat_operations_outstanding",
    "gauge",
    "Operations proposed by this node that have no outcome yet.",
    (s) => s.statistics().outstandingOperations,
  ],
  ["mufakat_peer_frames_sent_total", "counter", "Frames sent to other nodes.", (s) => s.statistics().framesSent],
  [
    "mufakat_peer_frames_received_total",
    "counter",
    "Frames received from other nodes.",
    (s) => s.statistics().framesReceived,
  ],
  [
    "mufakat_peer_frames_dropped_total",
    "counter",
    "Frames dropped because the peer was disconnected or its send buffer was full.",
    (s) => s.statistics().framesDropped,
  ],
  ["mufakat_locks", "gauge", "Locks held or waited for.", (s) => s.group.state.locks.counts.locks],
  ["mufakat_semaphores", "gauge", "Semaphores held or waited for.", (s) => s.group.state.locks.counts.semaphores],
  [
    "mufakat_locks_held",
    "gauge",
    "Lock and semaphore holds, counting each reader of a shared lock.",
    (s) => s.group.state.locks.counts.holds,
  ],
  [
    "mufakat_lock_waiters",
    "gauge",
    "Waiters queued for locks and semaphores.",
    (s) => s.group.state.locks.counts.waiters,
  ],
  [
    "mufakat_lock_observers",
    "gauge",
    "Requests to this node that wait for a lock to change.",
    (s) => s.statistics().observers,
  ],
  ["mufakat_sessions", "gauge", "Open sessions.", (s) => s.group.state.locks.counts.sessions],
  ["mufakat_fences", "gauge", "Resources with a fence.", (s) => s.group.state.locks.counts.fences],
  ["mufakat_queues", "gauge", "Known queues.", (s) => s.queues?.().queues ?? 0],
  [
    "mufakat_queue_messages",
    "gauge",
    "Messages in all queues, including messages in flight and dead letters.",
    (s) => s.queues?.().messages ?? 0,
  ],
  ["mufakat_queue_bytes", "gauge", "Total size of all message bodies in bytes.", (s) => s.queues?.().bytes ?? 0],
  [
    "mufakat_queue_in_flight",
    "gauge",
    "Messages that were delivered and not settled yet.",
    (s) => s.queues?.().inFlight ?? 0,
  ],
  ["mufakat_queue_receivers", "gauge", "Requests that wait for a message.", (s) => s.queues?.().receivers ?? 0],
  ["mufakat_http_requests_in_flight", "gauge", "HTTP requests in flight.", (s) => s.http.inFlight],
  ["mufakat_connections", "gauge", "Open WebSocket connections.", (s) => s.http.connections],
  [
    "mufakat_connections_rejected_total",
    "counter",
    "WebSocket connections closed for a protocol error or a limit.",
    (s) => s.http.rejectedConnections,
  ],
  [
    "process_resident_memory_bytes",
    "gauge",
    "Resident memory of the process in bytes.",
    () => process.memoryUsage.rss(),
  ],
  ["process_cpu_seconds_total", "counter", "User and system CPU time of the process in seconds.", cpuSeconds],
  [
    "process_start_time_seconds",
    "gauge",
    "Start time of the process in seconds since the Unix epoch.",
    (s) => s.group.status().startedAtMs / 1000,
  ],
];

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

export type GroupFigure = readonly [
  name: string,
  type: "counter" | "gauge",
  help: string,
  read: (group: GroupStatus) => number,
];

/** Per-group metrics. They carry a `group` label if the node hosts several groups. */
export const groupFigures: readonly GroupFigure[] = [
  ["mufakat_raft_term", "gauge", "Current Raft term.", (group) => group.term],
  ["mufakat_raft_commit_index", "gauge", "Highest log index known to be committed.", (group) => group.commitIndex],
  ["mufakat_raft_applied_index", "gauge", "Highest log index applied to the state.", (group) => group.appliedIndex],
  ["mufakat_raft_last_index", "gauge", "Highest index in this node's log.", (group) => group.lastIndex],
  [
    "mufakat_raft_snapshot_index",
    "gauge",
    "Last log index covered by this node's newest snapshot, or 0 without a snapshot.",
    (group) => group.snapshotIndex,
  ],
  [
    "mufakat_raft_compacted_index",
    "gauge",
    "Highest index removed from the log by compaction.",
    (group) => group.compactedIndex,
  ],
  ["mufakat_raft_is_leader", "gauge", "1 if this node leads, else 0.", (group) => Number(group.role === "leader")],
  [
    "mufakat_raft_has_leader",
    "gauge",
    "1 if this node knows a leader, else 0.",
    (group) => Number(group.leader !== undefined),
  ],
  ["mufakat_replicas_wanted", "gauge", "Replicas that the group should have.", (group) => group.replicasWanted],
  [
    "mufakat_replicas_in_sync",
    "gauge",
    "Replicas that have all committed entries, according to the leader; 0 after 3 s without a leader. Do not touch another node's data while this is below the wanted number.",
    (group) => group.inSync?.length ?? 0,
  ],
  [
    "mufakat_shard_lost",
    "gauge",
    "1 if the shard has permanently lost its majority and needs `mufakat cluster recover`, else 0.",
    (group) => Number(group.remnants !== undefined),
  ],
  [
    "mufakat_repairing",
    "gauge",
    "1 while this node repairs its damaged log from other nodes, else 0. See GET /cluster for details.",
    (group) => Number(group.repair !== undefined),
  ],
  [
    "mufakat_snapshots_damaged",
    "gauge",
    "Damaged snapshots found at startup. Resets when two good snapshots have replaced them.",
    (group) => group.damagedSnapshots,
  ],
  [
    "mufakat_state_checks_total",
    "counter",
    "State hash checks in which this node matched a majority.",
    (group) => group.stateChecks,
  ],
  [
    "mufakat_state_agreed_index",
    "gauge",
    "Last log index at which this node's state hash matched a majority.",
    (group) => group.stateAgreedIndex,
  ],
  [
    "mufakat_feature_level",
    "gauge",
    "Feature level of the state machine. Rises automatically when every node supports a higher level.",
    (group) => group.featureLevel,
  ],
  [
    "mufakat_group_stopped",
    "gauge",
    "1 if the group has stopped applying entries and serving requests on this node, else 0. See GET /cluster for the reason.",
    (group) => Number(group.stopped !== undefined),
  ],
  [
    "mufakat_group_stopped_index",
    "gauge",
    "Log index at which the group stopped, or 0 if it is running.",
    (group) => group.stopped?.index ?? 0,
  ],
];
