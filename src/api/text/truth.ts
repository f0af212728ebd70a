const WORDS: ReadonlyMap<string, boolean> = new Map([
  ["true", true],
  ["yes", true],
  ["on", true],
  ["1", true],
  ["false", false],
  ["no", false],
  ["off", false],
  ["0", false],
]);

/** Looks up a word in lower case. Each caller decides what to do with text that means neither true nor false. */
export function truthOfWord(word: string): boolean | undefined {
  return WORDS.get(word);
}
