import { join } from "node:path";
import { PINNED_PIP } from "../../test/support/python/environments.ts";
import { temporaryDirectory } from "../../test/support/temporary-directory.ts";
import { output } from "./command.ts";

/** Writes the Python client's wheel to a folder. The virtual environment supplies pip, which a system may lack. */
export function buildWheel(folder: string): void {
  using tools = temporaryDirectory();
  output("python3", "-m", "venv", tools.path);
  output(...PINNED_PIP, join(tools.path, "bin/pip"), "wheel", "--no-deps", "--wheel-dir", folder, "./src/python");
}
