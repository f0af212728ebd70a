import { errorCodes, type ErrorCode } from "../../../src/api/errors.ts";
import { connectionError, refusalError } from "../../../src/library/client/errors.ts";
import { connect, type ConnectOptions, type Transport } from "../../../src/library/client/index.ts";
import type { ClusterView } from "../../../src/library/client/transport.ts";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { Timeline } from "../../simulation/client-locks/timeline.ts";

/**
 * `foreign` has another cluster id. `recreated` has other incarnations, and `wiped` also lacks a leader. `renumbered` has
 * only other replicas.
 */
type Behaviour = "ok" | "down" | "unroutable" | "silent" | "foreign" | "recreated" | "wiped" | "renumbered" | ErrorCode;

/** Node `c` leads the control group, and `b` the only shard. The client is given the address of `a`. */
export function scripted(behaviours: Record<"a" | "b" | "c", Behaviour>, options: ConnectOptions = {}, urls = "a:1") {
  const clock = new Timeline(new Prng(1));
  const sent: { node: string; input: Record<string, unknown> }[] = [];
  const breaks = new Map<string, (why: string) => void>();
  /** For each node, a function that makes it send its view again with the given changes. */
  const announce = new Map<string, (changes: Partial<ClusterView>) => void>();
  const links = { open: 0, opened: 0 };
  /** The scripted output of each operation, or a function of its input. Any other operation answers with the name of the node. */
  const outputs: Record<string, unknown> = {};
  const timing = { replyMs: 1 };
  const transport: Transport = async (url, { onBroken, onView }) => {
    const node = new URL(url).hostname as "a";
    const behaviour = behaviours[node];
    if (behaviour === "down") throw connectionError(url, "connection refused", "definite");
    if (behaviour === "unroutable") await new Promise(() => {});
    breaks.set(node, onBroken);
    links.open++;
    links.opened++;
    const view = {
      cluster_id: behaviour === "foreign" ? "theirs" : "ours",
      node_id: node,
      incarnations: {
        [behaviour === "renumbered" ? 4 : 1]: behaviour === "recreated" || behaviour === "wiped" ? "new" : "old",
      },
      members: Object.keys(behaviours).map((id, at) => ({ node_id: id, address: `${id}:1`, replica: at + 1 })),
      groups: ["c", "b"].map((leader) => ({ leader: behaviour === "wiped" ? null : leader, term: 1 })),
    };
    announce.set(node, (changes) => onView({ ...view, ...changes }));
    return {
      view,
      close: () => void links.open--,
      send({ name, input, resolve, reject }) {
        const code = behaviours[node] as ErrorCode;
        const isProbe = name === "node.health";
        if (!isProbe) sent.push({ node, input });
        if (behaviours[node] === "silent" || outputs[name] === "waits") return () => {};
        if (isProbe || !(code in errorCodes)) {
          return clock.after(timing.replyMs, () => {
            const output = outputs[name] ?? { node };
            resolve(typeof output === "function" ? output(input) : output);
          });
        }
        const refusal = refusalError(url, errorCodes[code].status, { code, message: code });
        return clock.after(code === "no_leader" ? 5_000 : 1, () => reject(refusal));
      },
    };
  };
  const cluster = connect(urls, { transport, clock, followLeaders: false, ...options });
  const end = (call: Promise<unknown>) => clock.run(call.catch((error: unknown) => error));
  /** Gives every node this behaviour. It also breaks their links, unless the behaviour is `silent`. */
  const become = (behaviour: Behaviour): void => {
    Object.assign(behaviours, { a: behaviour, b: behaviour, c: behaviour });
    if (behaviour !== "silent") for (const onBroken of breaks.values()) onBroken("killed");
  };
  const route = (): string => sent.map(({ node }) => node).join("");
  return { cluster, clock, sent, end, announce, breaks, links, behaviours, outputs, timing, become, route };
}
