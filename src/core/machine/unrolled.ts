import type { Field } from "./fields.ts";

type Members = readonly { readonly key: string; readonly field: Field<unknown> }[];

/**
 * Generates a codec in which the loop over an object's fields is unrolled. In a loop that serves all formats, the
 * compiler can neither inline a field's codec nor predict a property, which costs a fifth of the time in the job table.
 * The generated source contains only the keys of our own declarations, and never any input.
 *
 * @returns undefined if the runtime forbids generated code. The loop then gives the same results.
 */
export function unrolled(members: Members): Field<object> | undefined {
  const each = (line: (key: string, at: number) => string): string =>
    members.map(({ key }, at) => line(JSON.stringify(key), at)).join("\n");
  const source = `
    ${each((_, at) => `const { write: write${at}, read: read${at} } = members[${at}].field;`)}
    return {
      write(writer, value) { ${each((key, at) => `write${at}(writer, value[${key}]);`)} },
      read: (reader, level) => ({ ${each((key, at) => `${key}: read${at}(reader, level),`)} }),
    };`;
  try {
    // oxlint-disable-next-line no-implied-eval -- the text contains no input
    return (new Function("members", source) as (all: Members) => Field<object>)(members);
  } catch (error) {
    if (error instanceof SyntaxError) throw error;
    return undefined;
  }
}
