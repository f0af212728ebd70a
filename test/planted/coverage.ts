/** Known bugs of similar systems. Each is planted, or `unplantedClassics` says why not. */
export const classics = [
  "term and vote written separately",
  "vote forgotten on a step-down within the term",
  "stale vote replies counted",
  "commit of an old term's entry by counting",
  "matching or committed suffix truncated",
  "rejoin disrupts a healthy leader",
  "single-server membership change, 2015",
  "removed leader counts itself",
  "snapshot races snapshot",
  "gap after install",
  "lease read under a pause",
  "retried request applied twice",
  "memory unbounded without a quorum",
  "state depends on map order, time or randomness",
  "torn tail and corruption confused",
  "failed fsync retried",
  "directory not synced, renamed too early",
  "corruption spreads from a bad leader",
  "quorum of 2f+1 where n is more than 3f+1",
  "new view checked against the wrong view changes",
  "certificate accepted without checking its signers",
  "prepared request lost over a view change",
  "two digests in one slot",
  "body that does not match its digest",
  "messages kept without checkpoints",
  "window too tight for slower replicas",
  "view timeout never doubled",
  "view-change messages without bound",
  "a flooding node starves the others",
] as const;
export type Classic = (typeof classics)[number];

/** The rules that a simulated cluster could break. Each has a planted fault, or `unplantedRules` says why not. */
export const rules: readonly string[] = [
  ...numbered("D", 9),
  ...numbered("R", 9),
  "M1",
  ...numbered("T", 2),
  ...numbered("L", 8),
  ...numbered("Q", 2),
  "U4",
  ...numbered("J", 3),
  ...numbered("S", 4),
  ...numbered("C", 6),
  ...numbered("P", 9),
];

function numbered(letter: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${letter}${i + 1}`);
}

/** Rules without a planted fault, with the reason. */
export const unplantedRules: Readonly<Record<string, string>> = {
  D6: "Runs with queues share a log between two groups, but no fault deletes a segment that one still needs.",
  R3: "Runs with queues share frames between two groups, but no fault credits a heartbeat to the wrong one.",
};

/** Classic bugs without a planted fault, with the reason. */
export const unplantedClassics: Readonly<Partial<Record<Classic, string>>> = {
  "corruption spreads from a bad leader":
    "A leader verifies every frame and index that it reads back; `believed-misread` breaks that check.",
};
