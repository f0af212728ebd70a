/** Events in a node's timeline, rows of an overview, and how long readers share a sample. */
export const limits = { maxTimelineEvents: 500, overviewRows: 50, sampleMs: 500 } as const;
