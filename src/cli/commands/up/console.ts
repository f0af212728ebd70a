import { type CliContext, usesColour } from "../../context.ts";
import type { LogFormat } from "../../../node/settings/definitions.ts";

/** One colour per node. Red is omitted because it suggests an error. */
const COLOURS = ["\x1b[36m", "\x1b[33m", "\x1b[32m", "\x1b[35m", "\x1b[34m", "\x1b[96m", "\x1b[93m"];
const RESET = "\x1b[0m";
const WIDTH = 5;

/** Interleaves the nodes' logs, prefixing each line with the node's name. */
export class UpConsole {
  private readonly colours = new Map<string, string>();

  /** @param asJson reserves standard output for the JSON readiness line */
  constructor(
    private readonly context: CliContext,
    private readonly format: LogFormat,
    readonly asJson: boolean,
  ) {}

  /** Prints a node's log line. JSON lines already name their node and get no prefix. */
  nodeLine(node: string, line: string): void {
    const { stdout, stderr } = this.context.process;
    const stream = this.asJson ? stderr : stdout;
    stream.write(this.format === "json" ? `${line}\n` : `${this.prefix(node)}${line}\n`);
  }

  /** Prints a message from `up` itself, to standard error if the log is JSON. */
  own(text: string): void {
    const { stdout, stderr } = this.context.process;
    if (this.format === "json") stderr.write(`${text}\n`);
    else (this.asJson ? stderr : stdout).write(`${this.prefix("up")}${text}\n`);
  }

  /** Prints the readiness message, without a prefix so that its commands can be copied. */
  ready(text: string): void {
    const { stdout, stderr } = this.context.process;
    if (this.asJson) stdout.write(text);
    else (this.format === "json" ? stderr : stdout).write(`\n${text}\n`);
  }

  private prefix(name: string): string {
    const label = `${name.padEnd(WIDTH)} | `;
    const { stdout, stderr } = this.context.process;
    if (!usesColour(this.asJson ? stderr : stdout, this.context.environment)) return label;
    return `${this.colourOf(name)}${label}${RESET}`;
  }

  private colourOf(name: string): string {
    const known = this.colours.get(name);
    if (known !== undefined) return known;
    const colour = name === "up" ? "\x1b[1m" : (COLOURS[this.colours.size % COLOURS.length] ?? "");
    this.colours.set(name, colour);
    return colour;
  }
}
