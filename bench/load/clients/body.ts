/** An ASCII JSON object of exactly `bytes` bytes. */
export function jsonBodyOfSize(bytes: number): string {
  const empty = '{"order_id":123,"note":""}';
  return empty.replace('""', `"${"x".repeat(bytes - empty.length)}"`);
}
