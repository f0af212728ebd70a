export const contentTypes = {
  prometheus: "text/plain; version=0.0.4; charset=utf-8",
  openmetrics: "application/openmetrics-text; version=1.0.0; charset=utf-8",
} as const;
export type TextFormat = keyof typeof contentTypes;

/** Escaped label pairs without their braces. Several families can share them. */
export type Labels = string & { readonly isEscaped: true };
export type Series<Value> = readonly [labels: Labels, value: Value];

/** A metric without labels, and its value. Its name ends in its unit, by Prometheus convention. */
export type Figure = readonly [name: string, type: "counter" | "gauge", help: string, value: number];

export const NO_LABELS: Labels = labels({});

export function labels(pairs: Readonly<Record<string, string | number>>): Labels {
  let text = "";
  for (const name in pairs) text += `${text === "" ? "" : ","}${name}="${escaped(String(pairs[name]))}"`;
  return text as Labels;
}

/** One series for each value of a single label. */
export function seriesBy<Value>(label: string, values: Iterable<readonly [string, Value]>): Series<Value>[] {
  return Array.from(values, ([key, value]) => [labels({ [label]: key }), value]);
}

/**
 * The text of one scrape. Both formats yield the same series. In particular a histogram bound stays `le="1"`, although
 * OpenMetrics prefers "1.0": Prometheus asks for OpenMetrics by default, and a changed label would start a new series.
 */
export class Exposition {
  private text = "";

  constructor(private readonly format: TextFormat) {}

  addAll(figures: readonly Figure[]): void {
    for (const figure of figures) this.add(...figure);
  }

  /** @param help without quotes, backslashes or line breaks, which the formats escape differently */
  add(name: string, type: "counter" | "gauge", help: string, series: number | readonly Series<number>[]): void {
    // OpenMetrics names a counter's family without the suffix of its samples.
    const family = type === "counter" && this.format === "openmetrics" ? name.replace(/_total$/, "") : name;
    this.declare(family, type, help);
    if (typeof series === "number") this.sample(name, NO_LABELS, series);
    else for (const [pairs, value] of series) this.sample(name, pairs, value);
  }

  /** Converts histograms in ms to cumulative buckets in seconds. */
  histogram(name: string, help: string, series: Histogram | readonly Series<Histogram>[]): void {
    this.declare(name, "histogram", help);
    const all = "bounds" in series ? [[NO_LABELS, series] as const] : series;
    for (const [pairs, { bounds, buckets, count, sum }] of all) {
      const start = `${name}_bucket{${pairs}${pairs === "" ? "" : ","}le="`;
      let below = 0;
      bounds.forEach((boundMs, at) => {
        below += buckets[at] ?? 0;
        this.text += `${start}${boundMs / 1000}"} ${below}\n`;
      });
      this.text += `${start}+Inf"} ${count}\n`;
      this.sample(`${name}_sum`, pairs, sum / 1000);
      this.sample(`${name}_count`, pairs, count);
    }
  }

  finish(): string {
    return this.format === "openmetrics" ? `${this.text}# EOF\n` : this.text;
  }

  private declare(family: string, type: string, help: string): void {
    this.text += `# HELP ${family} ${help}\n# TYPE ${family} ${type}\n`;
  }

  private sample(name: string, pairs: Labels, value: number): void {
    const shown = value === Number.POSITIVE_INFINITY ? "+Inf" : value;
    this.text += pairs === "" ? `${name} ${shown}\n` : `${name}{${pairs}} ${shown}\n`;
  }
}

function escaped(text: string): string {
  return text.replace(/[\\"\n]/g, (character) => (character === "\n" ? "\\n" : `\\${character}`));
}

export interface Histogram {
  /** Upper bounds, ascending. */
  readonly bounds: readonly number[];
  /** Non-cumulative counts per bound, followed by one overflow bucket. */
  readonly buckets: readonly number[];
  readonly count: number;
  readonly sum: number;
}

/** Whether the scraper may see the name of a queue, a job queue, a topic or a store, or a cache key. */
export type MayShow = (name: string, scope?: "jobs" | "topics" | "stores") => boolean;

/** A subsystem's part of a scrape. */
export interface SubsystemMetrics {
  /** The metrics that appear in both the text format and the JSON format. */
  figures?(): readonly Figure[];
  /** Adds the series that appear only in the text format. */
  text?(page: Exposition, mayShow: MayShow): void | Promise<void>;
  /** Returns the fields that appear only in the JSON format. */
  json?(mayShow: MayShow): Record<string, unknown>;
}
