import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../test/support/eventually.ts";
import { freePorts } from "../../../test/support/free-ports.ts";
import type { Stage } from "../rounds/stage.ts";
import { fetchStatus } from "../servers/cluster.ts";
import { HOST } from "../servers/loopback.ts";

const VALIDATORS = 4;

/**
 * The settings that CometBFT's manual advises for a private network, under "Configuration parameters" in "Running in
 * production". Beyond that, the application does nothing, and no transaction is indexed. Both favour CometBFT.
 */
function settings(rpcPort: number, peerPort: number, peers: readonly string[], gossips: boolean): string {
  return `
proxy_app = "noop"
log_level = "error"

[rpc]
laddr = "tcp://${HOST}:${rpcPort}"

[p2p]
laddr = "tcp://${HOST}:${peerPort}"
persistent_peers = "${peers.join()}"
pex = false
addr_book_strict = false
allow_duplicate_ip = true
send_rate = 20000000
recv_rate = 20000000
flush_throttle_timeout = "10ms"
max_packet_msg_payload_size = 10240

[mempool]
recheck = false
broadcast = ${gossips}

[consensus]
skip_timeout_commit = true
timeout_commit = "0s"
peer_gossip_sleep_duration = "10ms"
# Empty blocks would take CPU time from the other contenders' turns.
create_empty_blocks = false
# Without gossip, only empty blocks pass the turn on to a validator that has transactions.
create_empty_blocks_interval = "${gossips ? "0s" : "200ms"}"

[storage]
discard_abci_responses = true

[tx_index]
indexer = "null"
`;
}

function cometbft(home: string, ...words: string[]): string {
  const { success, stdout, stderr } = Bun.spawnSync(["cometbft", ...words, "--home", home]);
  if (!success) throw new Error(`cometbft ${words[0]} has failed: ${stderr.toString()}`);
  return stdout.toString().trim();
}

/**
 * Starts four validators. Resolves with their RPC ports once each has committed a block.
 *
 * @param gossips whether they relay transactions, which is faster with hundreds outstanding, and slower with thousands
 */
export async function startCometBft(stage: Stage, gossips: boolean): Promise<number[]> {
  const root = stage.newDirectory();
  cometbft(root, "testnet", `--v=${VALIDATORS}`, `--o=${root}`, "--populate-persistent-peers=false");
  const validators = Array.from({ length: VALIDATORS }, (_, index) => {
    const [rpcPort = 0, peerPort = 0] = freePorts(2);
    const home = join(root, `node${index}`);
    return { home, rpcPort, peerPort, address: `${cometbft(home, "show-node-id")}@${HOST}:${peerPort}` };
  });
  const start = async ({ home, rpcPort, peerPort }: (typeof validators)[number]): Promise<number> => {
    const peers = validators.filter((other) => other.home !== home).map(({ address }) => address);
    writeFileSync(join(home, "config/config.toml"), settings(rpcPort, peerPort, peers, gossips));
    const server = stage.spawn(["cometbft", "start", "--home", home]);
    const what = (): string => `a block of CometBFT\n${stage.commandOutput(server)}`;
    await eventually(() => hasCommitted(rpcPort), { deadlineMs: 60_000, intervalMs: 200, what });
    return rpcPort;
  };
  return Promise.all(validators.map(start));
}

async function hasCommitted(port: number): Promise<boolean> {
  type Status = { result: { sync_info: { latest_block_height: string; catching_up: boolean } } };
  const { sync_info: state } = (await fetchStatus<Status>(port, "/status")).result;
  return !state.catching_up && state.latest_block_height !== "0";
}
