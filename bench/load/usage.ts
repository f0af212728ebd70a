/** A mistake on the command line, which is printed without a stack trace. */
export class UsageError extends Error {}

/** Reads the comma-separated value of `--parts`. */
export function chosenParts<Part extends string>(list: string, known: readonly Part[]): Part[] {
  return list.split(",").map((name) => {
    const part = known.find((candidate) => candidate === name);
    if (part === undefined) throw new UsageError(`--parts: "${name}" is not one of ${known.join(", ")}`);
    return part;
  });
}

export function numberFlag(flag: string, text: string, min: number): number {
  const value = Number(text);
  if (Number.isFinite(value) && value >= min) return value;
  throw new UsageError(`--${flag}: "${text}" is not a number of at least ${min}`);
}
