/**
 * Reformats JSON token by token, changing only white space. Parsing would round large integers and drop repeated names.
 */

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[[{]\s*[\]}]|[[\]{},:]|[^\s"[\]{},:]+/gs;
/** Deeper levels are not indented further, so that the result stays in proportion to its input. */
const MAX_INDENT = 20;

export function indentJson(json: string): string {
  let depth = 0;
  const newLine = (): string => `\n${"  ".repeat(Math.min(depth, MAX_INDENT))}`;
  const layOut = (token: string): string => {
    if (token === ",") return `,${newLine()}`;
    if (token === ":") return ": ";
    if (token === "{" || token === "[") {
      depth++;
      return token + newLine();
    }
    if (token !== "}" && token !== "]") return token;
    depth--;
    return newLine() + token;
  };
  return tokensOf(json).map(layOut).join("");
}

export function compactJson(json: string): string {
  return tokensOf(json).join("");
}

function tokensOf(json: string): string[] {
  return (json.match(TOKEN) ?? []).map((token) => (token.startsWith('"') ? token : token.replace(/\s+/, "")));
}
