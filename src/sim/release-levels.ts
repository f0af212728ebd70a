/** The highest feature level of each earlier release, by version. */
export const releaseLevels: ReadonlyMap<string, number> = new Map([
  ["0.1.0", 5],
  ["0.2.0", 7],
  ["0.3.0", 13],
  ["0.4.0", 14],
  ["0.5.0", 15],
  ["0.6.0", 16],
  ["0.7.0", 17],
]);
