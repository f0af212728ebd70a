/** local-compose.test.ts runs the same page against the Compose cluster. */
import { test } from "bun:test";
import packageJson from "../../../package.json" with { type: "json" };
import { cleanEnvironment, TIMEOUTS } from "../../support/cluster/process-cluster.ts";
import { followPowerShellPage } from "../../support/docs/powershell-page.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

test.if(has("pwsh"))(
  "the PowerShell page works twice in a row on the cluster of npm start",
  async () => {
    using data = temporaryDirectory();
    const [first = 0] = freePorts(3);
    const ports = [first, first + 1, first + 2];
    const [, ...start] = packageJson.scripts.start.split(" ");
    await using _up = Bun.spawn([process.execPath, ...start, "--port", String(first), "--data", data.path], {
      cwd: projectRoot,
      env: { ...cleanEnvironment(), ...TIMEOUTS },
      stdio: ["ignore", "ignore", "inherit"],
    });
    for (const port of ports) {
      const isSeeded = async (): Promise<boolean> => (await fetch(`http://127.0.0.1:${port}/cache/item:456`)).ok;
      await eventually(isSeeded, { deadlineMs: 60_000, what: `the sample items at port ${port}` });
    }
    await followPowerShellPage(ports);
    await followPowerShellPage(ports);
  },
  240_000,
);
