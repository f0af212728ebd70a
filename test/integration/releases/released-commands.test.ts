/** The commands of the last release work with today's nodes, and the reverse. */
import { describe, expect, test } from "bun:test";
import { brokenFields } from "../../support/releases/broken-fields.ts";
import { commandsOf, commandTour, currentCommands } from "../../support/releases/command-tour.ts";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { defaultProgram, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { executableOf, lastRelease } from "../../support/releases/releases.ts";
import { has } from "../../support/needs.ts";

const current = defaultProgram();

describe.if(has("history"))("the last release", () => {
  test("has commands that work with the nodes of this version, whose commands print the same fields", async () => {
    const earlier = await commandTour(commandsOf(lastRelease), current);
    expect(brokenFields(earlier, await commandTour(currentCommands, current), "command")).toEqual([]);
  }, 600_000);

  test("has nodes that serve the commands of this version", async () => {
    await commandTour(currentCommands, [executableOf(lastRelease)]);
  });

  test("joins a cluster of this version that holds its level", async () => {
    const environment = (id: string) => (id === "node1" ? { MUFAKAT_HOLD_LEVEL: String(lastRelease.level) } : {});
    await using cluster = await ProcessCluster.start({ size: 2, initialMembers: 1, secure: true, environment });
    await cluster.ready("node1");
    const { fencing_token } = success(await cluster.client("node1").acquire("held", { owner: "a", ttl: 600 }));
    cluster.program = [executableOf(lastRelease)];
    cluster.startNode("node2");
    await cluster.ready("node2");
    const joined = cluster.client("node2");
    const votes = async () => success(await joined.cluster()).groups.every(({ voters }) => voters?.length === 2);
    await eventually(votes, { deadlineMs: 60_000, what: () => `node2 votes in every group\n${cluster.outputs()}` });
    expect(success(await joined.inspect("held"))).toMatchObject({ fencing_token });
  });
});
