import { readFileSync } from "node:fs";

/** A system call as strace reports it. */
export interface TracedCall {
  readonly name: string;
  /** The arguments in strace's format: descriptors with their paths, bytes as text. */
  readonly inputs: string;
  /** The trace lines on which the call began and returned. They order calls in time. */
  readonly begin: number;
  readonly end: number;
}

/** Returns the command prefix that traces a program into `file`. */
export function tracing(file: string, calls: readonly string[]): string[] {
  // -D keeps the program as the direct child, so a kill reaches the program instead of strace.
  const flags = ["-D", "-f", "-y", "--seccomp-bpf", "-s", "48", "-e", `trace=${calls.join(",")}`, "-o", file];
  return ["strace", ...flags];
}

export function readTrace(file: string): TracedCall[] {
  const calls: TracedCall[] = [];
  const underWay = new Map<string, { readonly name: string; readonly inputs: string; readonly begin: number }>();
  for (const [at, line] of readFileSync(file, "latin1").split("\n").entries()) {
    const [, thread = "", rest = ""] = /^(\d+) +(.*)$/.exec(line) ?? [];
    const resumed = /^<\.\.\. \w+ resumed>(.*)$/.exec(rest);
    const [, name = "", inputs = ""] = /^(\w+)\((.*)$/.exec(rest) ?? [];
    if (resumed !== null) {
      const begun = underWay.get(thread);
      underWay.delete(thread);
      // strace prints output arguments on the line where the call resumes.
      if (begun !== undefined) calls.push({ ...begun, inputs: begun.inputs + resumed[1], end: at });
    } else if (rest.endsWith("<unfinished ...>")) {
      underWay.set(thread, { name, inputs: inputs.replace("<unfinished ...>", ""), begin: at });
    } else if (name !== "") calls.push({ name, inputs, begin: at, end: at });
  }
  return calls.toSorted((a, b) => a.end - b.end);
}
