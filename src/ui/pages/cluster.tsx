import type { VNode } from "preact";
import { useView } from "../data/hooks.ts";
import type { Group, Member } from "../data/live.ts";
import { total } from "../data/rates.ts";
import { bytes, count, duration, percent, rate } from "../format.ts";
import { Action } from "../parts/actions.tsx";
import { Badge, Card, MemberName, NodeName, Stats } from "../parts/layout.tsx";
import { type Column, Table } from "../parts/table.tsx";
import { Timeline } from "../pictures/timeline.tsx";
import { Topology } from "../pictures/topology.tsx";
import { Latency, latencyOf, overNodes, Throughput } from "../pictures/traffic.tsx";

const NODE_COLUMNS: readonly Column<Member>[] = [
  ["Node", MemberName],
  ["Address", ({ address }) => address ?? "–"],
  ["Version", ({ feed }) => feed?.figures?.cluster.version ?? "–", "end"],
  ["Uptime", ({ feed }) => duration(feed?.figures?.uptime_ms), "end"],
  ["Requests", (member) => <Requests {...member} />, "end"],
  ["CPU", ({ feed }) => percent(feed?.rates?.cores), "end"],
  ["Memory", ({ feed }) => bytes(feed?.figures?.resident_bytes), "end"],
  ["Leadership", (member) => <Leadership {...member} />, "end"],
];

export function ClusterPage(): VNode {
  const { members, groups, history } = useView();
  const gone = members.filter(({ state }) => state === "gone").map(({ id }) => id);
  const now = history.at(-1);
  return (
    <>
      <Stats
        items={[
          [
            "Nodes",
            `${members.length - gone.length} of ${members.length}`,
            gone.length === 0 ? "all connected" : `gone: ${gone.join(", ")}`,
          ],
          ["Leader", groups[0]?.leader ?? "None", `term ${count(groups[0]?.term)}`],
          ["Requests", rate(overNodes(now, ({ requests }) => total(requests))), "on the nodes that answer"],
          ["Latency, p99", duration(latencyOf(now, 0.99)), `median ${duration(latencyOf(now, 0.5))}`],
        ]}
      />
      <Card title="Topology" note="Links between the nodes, and the shards that each leads" isHalf>
        <Topology />
      </Card>
      <Timeline />
      <Throughput />
      <Latency />
      <Card title="Nodes">
        <Table rows={members} columns={NODE_COLUMNS} keyOf={({ id }) => id} />
      </Card>
      <Card title="Leaders and replicas" note="The control group keeps the locks; the shards keep the queues">
        <Replicas />
      </Card>
    </>
  );
}

/**
 * A node's request rate. It comes from the same sample as the cluster's total, so that the column adds up to that
 * total.
 */
function Requests({ id, feed }: Member): VNode {
  const rates = useView().history.at(-1)?.nodes.get(id);
  return <>{rate(feed && rates && total(rates.requests))}</>;
}

function Leadership({ id, state, facts }: Member): VNode {
  if (useView().groups[0]?.leader === id) return <Badge tone="accent">Leader</Badge>;
  if (state === "gone" || facts.role !== "voter") return <>–</>;
  return (
    <Action
      label="Make leader"
      subject={id}
      needs="operator"
      needsAllNames
      consequence="This node takes over the control group. Lock requests wait until it has."
      run={async (caller) => `${(await caller.call("cluster.transfer", { to: id })).leader} is the leader.`}
    />
  );
}

function Replicas(): VNode {
  const { members, groups } = useView();
  return (
    <div class="scroll" tabIndex={0}>
      <table class="matrix">
        <thead>
          <tr>
            <th scope="col">Group</th>
            {members.map(({ id }) => (
              <th key={id} scope="col">
                <NodeName id={id} />
              </th>
            ))}
            <th scope="col" class="end">
              Term
            </th>
            <th scope="col" class="end">
              Committed
            </th>
          </tr>
        </thead>
        <tbody>
          {groups.map((group) => (
            <tr key={group.group}>
              <th scope="row">
                {group.group === 0 ? "Control" : `Shard ${group.group}`}{" "}
                {group.leader === null && <Badge tone="bad">No leader</Badge>}
              </th>
              {members.map((member) => (
                <td key={member.id}>{replica(group, member)}</td>
              ))}
              <td class="end">{count(group.term)}</td>
              <td class="end">{count(group.role === "none" ? null : group.commit_index)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function replica(
  { group, leader, voters, learners, in_sync: inSync }: Group,
  { id, state, feed }: Member,
): VNode | null {
  const own = feed?.figures?.cluster.groups[group];
  if (!voters?.includes(id) && !learners?.includes(id)) return null;
  if (state === "gone") return <Badge tone="bad">Gone</Badge>;
  if (own?.stopped) return <Badge tone="bad">Stopped</Badge>;
  if (own?.repair) return <Badge tone="warn">Repairing</Badge>;
  if (leader === id) return <Badge tone="accent">Leader</Badge>;
  if (learners?.includes(id)) return <Badge tone="warn">Learner</Badge>;
  return inSync?.includes(id) === false ? <Badge tone="warn">Lagging</Badge> : <Badge>Follower</Badge>;
}
