/**
 * The `count` lowest message numbers above `after`, ascending. It never sorts more than `2 * count` numbers at a time.
 *
 * @param rankOf if given, maps each message's number to the value that is compared and returned
 */
export function lowestNumbers(
  messages: Iterable<{ readonly number: number }>,
  after: number,
  count: number,
  rankOf?: (number: number) => number,
): Float64Array {
  const found = new Float64Array(2 * count);
  let length = 0;
  let highest = Number.POSITIVE_INFINITY;
  for (const message of messages) {
    const number = rankOf === undefined ? message.number : rankOf(message.number);
    if (number <= after || number > highest) continue;
    found[length++] = number;
    if (length < found.length) continue;
    highest = found.sort()[count - 1] as number;
    length = count;
  }
  return found.subarray(0, length).sort().slice(0, count);
}
