/** Whether a program that some tests need is installed. If not, it names the tests that are skipped. */
export function hasProgram(program: string, what: string): boolean {
  if (Bun.which(program) !== null) return true;
  console.warn(`SKIPPED, there is no ${program} on the PATH: ${what}`);
  return false;
}
