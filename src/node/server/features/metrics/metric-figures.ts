/** The metrics of the node itself. Each subsystem has its own in its folder. */
import { diskStates } from "../../../engine/disk-report.ts";
import { residentBytes } from "../../../io/process-memory.ts";
import type { GroupStatus, NodeStatistics, NodeStatus } from "../../plumbing/groups/control-group.ts";
import type { Figure } from "../../plumbing/telemetry/exposition.ts";
import type { HttpStatistics } from "../../plumbing/telemetry/http-statistics.ts";

export function nodeFigures(status: NodeStatus, statistics: NodeStatistics, http: HttpStatistics): Figure[] {
  return [
    ...raftFigures(status, statistics),
    ...storageFigures(status, statistics),
    ...loopFigures(statistics),
    ...processFigures(status, http),
  ];
}

function raftFigures(status: NodeStatus, statistics: NodeStatistics): Figure[] {
  return [
    ["mufakat_raft_elections_total", "counter", "Elections that this node has started.", statistics.elections],
    [
      "mufakat_raft_leader_changes_total",
      "counter",
      "Changes of leader that this node has seen.",
      statistics.leaderChanges,
    ],
    ["mufakat_raft_transfers_total", "counter", "Leadership transfers started by this node.", statistics.transfers],
    [
      "mufakat_raft_transfers_failed_total",
      "counter",
      "Leadership transfers abandoned because the target did not take over in time.",
      statistics.transfersFailed,
    ],
    [
      "mufakat_configuration_changes_total",
      "counter",
      "Configuration changes that took effect on this node since startup.",
      statistics.configurationChanges,
    ],
    ["mufakat_raft_proposals_total", "counter", "Commands proposed by this node.", statistics.proposals],
    [
      "mufakat_raft_forwarded_total",
      "counter",
      "Commands forwarded to a leader on another node.",
      statistics.forwarded,
    ],
    [
      "mufakat_raft_read_rounds_total",
      "counter",
      "Quorum rounds started for linearizable reads.",
      statistics.readRounds,
    ],
    [
      "mufakat_raft_applied_entries_total",
      "counter",
      "Log entries applied since the start.",
      statistics.appliedEntries,
    ],
    [
      "mufakat_lease_time_seconds",
      "gauge",
      "Lease time, which advances only while there is a leader.",
      status.leaseTimeMs / 1000,
    ],
    [
      "mufakat_members_unreached",
      "gauge",
      "Members that this node has no connection to.",
      status.members.filter(({ connected, expected }) => !connected && !expected).length,
    ],
  ];
}

function storageFigures(status: NodeStatus, statistics: NodeStatistics): Figure[] {
  return [
    ["mufakat_repairs_total", "counter", "Damaged logs reset for repair at startup.", statistics.repairs],
    ["mufakat_repair_refilled_entries_total", "counter", "Log entries refilled by repair.", statistics.refilledEntries],
    ["mufakat_snapshots_taken_total", "counter", "Snapshots that this node made.", statistics.snapshotsTaken],
    [
      "mufakat_snapshots_failed_total",
      "counter",
      "Snapshots that this node failed to take. The log grows until one succeeds.",
      statistics.snapshotsFailed,
    ],
    [
      "mufakat_write_pause_seconds_total",
      "counter",
      "Time for which this node had the writers of a group wait, because its snapshots were behind.",
      statistics.writePauseMs / 1000,
    ],
    [
      "mufakat_snapshots_installed_total",
      "counter",
      "Snapshots installed from a leader because this node lagged too far.",
      statistics.snapshotsInstalled,
    ],
    [
      "mufakat_snapshots_refused_total",
      "counter",
      "Snapshots or chunks from a leader rejected for lack of space or for corruption.",
      statistics.snapshotsRefused,
    ],
    [
      "mufakat_snapshot_bytes_sent_total",
      "counter",
      "Bytes of snapshots sent to other nodes.",
      statistics.snapshotBytesSent,
    ],
    ["mufakat_log_flushes_total", "counter", "Flushes of the log, one fdatasync each.", statistics.flushes],
    ["mufakat_log_flushed_bytes_total", "counter", "Bytes flushed to the log.", statistics.flushedBytes],
    ["mufakat_log_flushed_entries_total", "counter", "Entries flushed to the log.", statistics.flushedEntries],
    [
      "mufakat_disk_full",
      "gauge",
      "1 if the disk has no space for the next log segment, 2 if only terms and votes can be written, else 0.",
      diskStates.indexOf(status.disk.state),
    ],
    [
      "mufakat_disk_sync_median_seconds",
      "gauge",
      "Median duration of the log's last 64 fdatasyncs, as reported to peers; 0 until there are 16.",
      status.disk.medianSyncUs / 1e6,
    ],
  ];
}

function loopFigures(statistics: NodeStatistics): Figure[] {
  return [
    ["mufakat_engine_turns_total", "counter", "Turns of the consensus loop.", statistics.turns],
    [
      "mufakat_engine_longest_turn_seconds",
      "gauge",
      "Longest turn of the consensus loop since the start.",
      statistics.longestTurnMs / 1000,
    ],
    [
      "mufakat_engine_longest_turn_wait_seconds",
      "gauge",
      "Longest delay between a turn becoming due and starting, since startup.",
      statistics.longestTurnWaitMs / 1000,
    ],
    [
      "mufakat_operations_outstanding",
      "gauge",
      "Operations proposed by this node that have no outcome yet.",
      statistics.outstandingOperations,
    ],
    ["mufakat_peer_frames_sent_total", "counter", "Frames sent to other nodes.", statistics.framesSent],
    ["mufakat_peer_frames_received_total", "counter", "Frames received from other nodes.", statistics.framesReceived],
    [
      "mufakat_peer_frames_dropped_total",
      "counter",
      "Frames dropped because the peer was disconnected or its send buffer was full.",
      statistics.framesDropped,
    ],
  ];
}

function processFigures(status: NodeStatus, http: HttpStatistics): Figure[] {
  const { user, system } = process.cpuUsage();
  return [
    ["mufakat_http_requests_in_flight", "gauge", "HTTP requests in flight.", http.inFlight],
    ["mufakat_connections", "gauge", "Open WebSocket connections.", http.connections],
    [
      "mufakat_connections_rejected_total",
      "counter",
      "WebSocket connections closed for a protocol error or a limit.",
      http.rejectedConnections,
    ],
    ["process_resident_memory_bytes", "gauge", "Resident memory of the process in bytes.", residentBytes()],
    [
      "process_cpu_seconds_total",
      "counter",
      "User and system CPU time of the process in seconds.",
      (user + system) / 1e6,
    ],
    [
      "process_start_time_seconds",
      "gauge",
      "Start time of the process in seconds since the Unix epoch.",
      status.startedAtMs / 1000,
    ],
  ];
}

type GroupFigure = readonly [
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
