/** Continues a sentence that begins with the node, such as "node1's". */
export function describeSkew(skewMs: number): string {
  const seconds = Number((Math.abs(skewMs) / 1000).toFixed(1));
  const remedy = "the ledger and TLS follow it, so synchronize the clocks with NTP";
  return `clock is ${seconds} s ${skewMs > 0 ? "ahead of" : "behind"} the other nodes': ${remedy}`;
}
