import { expect } from "bun:test";
import { namespacesMissing } from "../cluster/namespace-network.ts";
import { cleanEnvironment, defaultProgram } from "../cluster/process-cluster.ts";
import { projectFiles, projectRoot } from "../source-files.ts";
import { PYTHON_VARIABLES, pythonTools } from "./environments.ts";

export const PYTEST_MS = 2_700_000;
/** These start frameworks or whole programs, and run as a job of their own. */
export const SLOW_PYTEST_FILES: string[] = ["crowds", "guide", "processes", "replicas"].map(
  (name) => `test/python/test_${name}.py`,
);

export function pytestFiles(): string[] {
  return projectFiles("test/python/test_*.py");
}

/** Where that is possible, the frameworks get a network with only loopback, and no process outlives the run. */
export async function expectPytest(files: readonly string[]): Promise<void> {
  const isolation = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c"];
  const prefix = namespacesMissing() === undefined ? [...isolation, 'ip link set lo up && "$@"', "sh"] : [];
  const [program = "", source] = defaultProgram();
  const { MUFAKAT_TEST_DATA } = process.env;
  const child = Bun.spawn([...prefix, pythonTools.program("pytest"), "-q", ...files], {
    cwd: projectRoot,
    env: {
      ...cleanEnvironment(),
      ...PYTHON_VARIABLES,
      MUFAKAT_TEST_DATA,
      MUFAKAT_PROGRAM: source ? "source" : program,
    },
    stdout: "pipe",
    stderr: "pipe",
  });
  const [code, output, errors] = await Promise.all([
    child.exited,
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
  ]);
  expect(code, output + errors).toBe(0);
  expect(output).toMatch(/\d+ passed/);
}
