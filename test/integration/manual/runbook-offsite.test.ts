/** Follows the sections of the runbook about encrypted backups, with a folder as the other site. */
import { expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { Machine } from "../../support/docs/runbook/machine.ts";
import { follow } from "../../support/docs/runbook/page.ts";
import { has } from "../../support/needs.ts";

test.if(has("age", "rclone"))(
  "an operator encrypts backups, copies them off-site, and fetches the newest",
  async () => {
    await using nodes = await ProcessCluster.start({ size: 1, secure: true });
    await nodes.featureLevelRaised();
    const operator = new Machine(join(nodes.directory, "operator"), nodes.program);
    Object.assign(operator.settings, {
      MUFAKAT_URL: nodes.url("node1"),
      MUFAKAT_CA: nodes.caFile,
      MUFAKAT_TOKEN: nodes.adminToken,
    });
    mkdirSync(operator.path("site"));
    writeFileSync(operator.path("rclone.conf"), `[offsite]\ntype = alias\nremote = ${operator.path("site")}\n`);

    await follow("Encrypt a backup", (section) => operator.run(section.script()));

    // test/integration/backup/offsite-backups.test.ts runs the shipped job itself.
    await follow("Copy backups off-site", async (section) => {
      for (const night of [1, 2]) {
        await operator.run(`mufakat queue publish mails ${night} && mufakat backup new.backup --force --unconfirmed`);
        await operator.run(`${section.command("backups stage")} new.backup . --recipients recipients.txt`);
        await operator.run(`rclone copy ${section.quote("outbox")} offsite:mufakat-backups --config rclone.conf`);
      }
    });

    await follow("Restore from the other site", (section) => operator.run(section.script()));
    const { stdout } = await operator.run("mufakat restore saved.backup --check --json");
    expect(JSON.parse(stdout)).toMatchObject({ valid: true, messages: 2 });
  },
  180_000,
);
