export interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** Reads the samples of either text format. @throws at a malformed line */
export function samplesOf(text: string): Sample[] {
  const lines = text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
  return lines.map((line) => {
    const [, name, pairs = "", value] =
      /^([a-z_]+)(?:\{((?:[a-z_]+="(?:[^"\\]|\\[\\"n])*",?)+)\})? (\S+)$/.exec(line) ?? [];
    if (name === undefined) throw new Error(`not a sample: ${line}`);
    const labels = [...pairs.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(([, label, escaped]) => [
      label,
      escaped!.replaceAll(/\\(.)/g, (_, character: string) => (character === "n" ? "\n" : character)),
    ]);
    return { name, labels: Object.fromEntries(labels), value: Number(value) };
  });
}

/** The values of the series that have at least these labels. */
export function valuesOf(samples: readonly Sample[], name: string, labels: Sample["labels"] = {}): number[] {
  return samples.filter((each) => each.name === name && Bun.deepMatch(labels, each.labels)).map(({ value }) => value);
}
