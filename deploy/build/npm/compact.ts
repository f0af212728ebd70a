import { readFileSync } from "node:fs";
import type { BunPlugin } from "bun";
import { limits } from "../../../src/client/api/limits.ts";

const SHORT_NAMES = "etnrsioaulcdhfpmgybwvkxjqzETNRSIOAULCDHFPMGYBWVKXJQZ";
/** The transpiler prints each class in this form. */
const CLASS = /^(?:export )?class (\w+) (extends \w+ )?\{$.*?^\}$/gms;
/** The functions of these files do nothing in this build. Each file says why. */
const LEFT_OUT = /client\/(key-homes|near-cache|process-name|tls)\.ts$/;
/** Members that the client's files share, but that no user, node or other bundle sees. */
export const INTERNAL = `ageMs askToStop asyncHooks avoid callUntilClosing canStart closeTimedOut closers
  clusterReplaced deadlineMs dropIfIdle dueMs extension fillId firstUsable floorRaised flushSoon generation
  hasParser hasTimer isAbort isAvoided isClosing isConfirmed isConnection isDeferred isFinal isLeadership
  isOpen isPoll keepChecking learn leases lender linkTo lose loss mayTry mustResume nackAgain namesCalls onAcked
  onReply outage pauseMs pending predecessor principal publishers reach releaseInTime remainingMs safeMs stepEndMs
  stopSweep stopTimer tokenAt unanswered unopened untilMs validSinceMs verifyCluster watch withdraw`.split(/\s+/);

/**
 * Shrinks the client for browsers and the edge in ways that a minifier does not: it replaces limits and numeric constants
 * by their values, shortens the names of private and internal members, and drops the declarations of fields without a value.
 */
export const compact: BunPlugin = {
  name: "compact",
  setup(build) {
    const transpiler = new Bun.Transpiler({ loader: "ts" });
    build.onLoad({ filter: LEFT_OUT }, ({ path }) => {
      const functions = readFileSync(path, "utf8").match(/^export function \w+/gm) ?? [];
      return { contents: functions.map((head) => `${head}() {}\n`).join(""), loader: "js" };
    });
    // These classes save memory in a process that makes many thousands of calls a second under Bun.
    build.onLoad({ filter: /kernel\/churn\.ts$/ }, () => ({
      contents: "export const ChurnMap = Map, ChurnSet = Set;",
      loader: "js",
    }));
    build.onResolve({ filter: /^compact:nothing$/ }, () => ({ path: "nothing", namespace: "compact" }));
    build.onLoad({ filter: /./, namespace: "compact" }, () => ({ contents: "export let NOTHING;", loader: "js" }));
    build.onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const source = readFileSync(path, "utf8");
      const contents = withNumbers(transpiler.transformSync(source)).replace(
        CLASS,
        (whole, name: string, parent?: string) => {
          const text = whole.replace(/^ {2}\w+;\n/gm, "");
          // The short names of a subclass could hide those of its parent.
          return parent === undefined ? shortened(text, privatesOf(name, source)) : text;
        },
      );
      return { contents: withShortUndefined(withPureTables(withShortInternals(contents))), loader: "js" };
    });
  },
};

/** No name in the source has the form of these short ones. The names of imported files stay. */
function withShortInternals(code: string): string {
  return code.replace(/\b\w+\b(?!\.ts")/g, (word) => {
    const at = INTERNAL.indexOf(word);
    return at < 0 ? word : `${SHORT_NAMES[26 + (at % 26)]}${SHORT_NAMES[Math.floor(at / 26)]}`;
  });
}

/** A minifier writes `void 0`, and the name of a variable without a value is shorter. */
function withShortUndefined(code: string): string {
  return `import { NOTHING } from "compact:nothing";\n${code.replace(/(?<=[=?:,|] |[([])undefined\b/g, "NOTHING")}`;
}

/** The transpiler drops the comments that let a bundler remove an unused table. */
function withPureTables(code: string): string {
  return code.replace(/^(const \w+ = )(?=Array\.from\()/gm, "$1/* @__PURE__ */ ");
}

/** The declarations stay, and the bundler drops those that are not exported. */
function withNumbers(code: string): string {
  const numbers = new Map<string, unknown>(Object.entries(limits).map(([name, value]) => [`limits.${name}`, value]));
  numbers.set("Number.NEGATIVE_INFINITY", -Infinity).set("Number.POSITIVE_INFINITY", Infinity);
  const inlined = (text: string): string =>
    text.replace(/(?<!const )\b((?:limits|Number)\.\w+|[A-Z_]+)\b/g, (name) =>
      numbers.has(name) ? `(${String(numbers.get(name))})` : name,
    );
  for (const [, name = "", text = ""] of code.matchAll(/^(?:export )?const ([A-Z_]+) = (.+);$/gm)) {
    if (/^[\d.e()*+ -]+$/.test(inlined(text))) numbers.set(name, inlined(text));
  }
  return inlined(code);
}

/** Leaves out a name that the class also reads from another object, because that may be an instance of the class. */
function privatesOf(className: string, source: string): string[] {
  const text = new RegExp(`^(?:export )?class ${className}\\b.*?^\\}$`, "ms").exec(source)?.[0] ?? "";
  const names = text.match(/(?<=\bprivate (?:readonly |async |get |\*)*)\w+(?=[?:(<;]| =)/g) ?? [];
  return names.filter((name) => !new RegExp(`(?<!\\bthis|\\.\\.)\\.${name}\\b`).test(text));
}

function shortened(text: string, names: readonly string[]): string {
  const short = (name: string): string => SHORT_NAMES[names.indexOf(name)] ?? name;
  const renamed = (name: string, colon: string | undefined): string =>
    colon !== undefined || short(name) === name ? short(name) + (colon ?? "") : `${short(name)}: ${name}`;
  return text
    .replace(/(?<=\bthis\.)\w+/g, short)
    .replace(/(?<=^ {2}(?:async |get |\*)*)\w+(?=\(| =)/gm, short)
    .replace(/\{[^{}]*\} = this(?![.\w])/g, (pattern) =>
      pattern.replace(/(?<=[{,]\s*)(\w+)(:)?/g, (_, name: string, colon?: string) => renamed(name, colon)),
    );
}
