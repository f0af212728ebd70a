/**
 * The feature level that introduced each kind of command or stored value, up to the base level. A log of a lower level
 * may still have one, which its release skipped, so a replay must skip it too.
 */
export const introduced = {
  queueCorrections: 6,
  singleMessages: 6,
  accessTokens: 7,
  requestIds: 7,
  subscriptions: 7,
  namedWorkers: 9,
  failureControl: 9,
  intervalSchedules: 9,
  fullBackups: 10,
  jobs: 11,
  sqs: 12,
  keyClaims: 14,
  messageMoves: 14,
  fullSqs: 14,
  push: 14,
  jobMaintenance: 14,
  queueBounds: 15,
  pushHealth: 15,
  sqsReleaseOrder: 15,
  fairClaims: 15,
  jobBounds: 16,
  topics: 17,
  search: 17,
  jobApi: 17,
  history: 17,
  pushMisses: 17,
} as const;
