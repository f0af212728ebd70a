/** `npm run docs` writes the reference pages and the example settings from the definitions in the source. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../command.ts";
import { commandsPage } from "./commands.ts";
import { errorsPage } from "./errors.ts";
import { limitsPage } from "./limits.ts";
import { metricsPage } from "./metrics.ts";
import { exampleToml, exampleVariables, settingsPage } from "./settings.ts";

export const generators: Readonly<Record<string, () => string | Promise<string>>> = {
  "docs/reference/commands.md": commandsPage,
  "docs/reference/settings.md": settingsPage,
  "docs/reference/errors.md": errorsPage,
  "docs/reference/limits.md": limitsPage,
  "docs/reference/metrics.md": metricsPage,
  "deploy/.env.example": exampleVariables,
  "deploy/mufakat.example.toml": exampleToml,
};

if (import.meta.main) {
  for (const [path, generate] of Object.entries(generators)) writeFileSync(join(root, path), await generate());
}
