import { afterEach } from "bun:test";
import type { HostPort } from "../../../src/api/text/addresses.ts";
import type { Logger } from "../../../src/core/kernel/logger.ts";
import type { PeerEvents } from "../../../src/node/engine/ports.ts";
import { FrameDecoder, type FrameType, frameTypes, writeFrame } from "../../../src/node/io/peer/frames.ts";
import { encodeGreeting } from "../../../src/node/io/peer/handshake.ts";
import { TcpPeerNetwork } from "../../../src/node/io/peer/network.ts";
import type {
  Greeting,
  PeerBounds,
  PeerIdentity,
  PeerTimings,
  PeerTls,
  RefusalCode,
  ResolveName,
} from "../../../src/node/io/peer/options.ts";
import type { NodeFacts, ReplicaId } from "../../../src/core/raft/types.ts";
import { NO_ROOM } from "../../../src/sim/fakes/memory-volume.ts";
import { IS_PATIENT } from "../patience.ts";

export const CLUSTER_ID = "cluster-of-the-tests";

/** For tests that hold frames back. On a busy machine, keepalives would cut their connection first. */
export const PATIENT_KEEPALIVES = IS_PATIENT ? { keepaliveIntervalMs: 60_000 } : {};

const DEADLINE_MS = IS_PATIENT ? 25_000 : 4_000;

/** Polls until `condition` holds. @throws at the deadline */
export async function eventually(what: string, condition: () => boolean, deadlineMs = DEADLINE_MS): Promise<void> {
  const end = performance.now() + deadlineMs;
  while (!condition()) {
    if (performance.now() > end) throw new Error(`did not happen within ${deadlineMs} ms: ${what}`);
    await Bun.sleep(2);
  }
}

export interface TestNodeOptions {
  readonly incarnation?: string;
  readonly clusterId?: string;
  readonly timings?: Partial<PeerTimings>;
  readonly bounds?: Partial<PeerBounds>;
  readonly tls?: PeerTls | undefined;
  readonly host?: string;
  readonly port?: number;
  /** The persisted incarnations of peers. Share the map between nodes to simulate the same data directory. */
  readonly known?: Map<string, string>;
  readonly resolve?: ResolveName;
  /** The persisted peer addresses that the node has learned. */
  readonly places?: Map<ReplicaId, HostPort>;
}

/** A peer network that records its events in order. Node id `nodeN` is replica N. */
export class TestNode {
  readonly nodeId: string;
  readonly identity: PeerIdentity;
  readonly known: Map<string, string>;
  readonly happened: string[] = [];
  readonly frames: { readonly from: ReplicaId; readonly bytes: Uint8Array }[] = [];
  readonly refusals: { readonly nodeId: string; readonly code: RefusalCode; readonly sentence: string }[] = [];
  /** What the admitted peers remembered of this node. */
  readonly checked: (readonly object[])[] = [];
  readonly network: TcpPeerNetwork;
  /** The value that `rememberAlone` last stored. */
  alone = false;
  /** Makes `rememberAlone` fail as on a full disk. */
  isFull = false;
  /** The address that this node dials for each peer. Tests may change it at any time. */
  readonly addresses = new Map<ReplicaId, { host: string; port: number }>();
  address: HostPort = { host: "127.0.0.1", port: 0 };
  readonly logged: string[] = [];
  readonly warnings: object[] = [];
  decodable = true;
  remembers = true;
  failedToRemember = 0;

  constructor(
    readonly replica: ReplicaId,
    peers: readonly ReplicaId[],
    options: TestNodeOptions = {},
  ) {
    this.nodeId = `node${replica}`;
    this.known = options.known ?? new Map();
    const incarnation = options.incarnation ?? `incarnation-${replica}`;
    const { clusterId = CLUSTER_ID } = options;
    this.identity = { ...greetingOf({ clusterId, nodeId: this.nodeId, replica, incarnation }) };
    this.network = new TcpPeerNetwork({
      self: () => this.identity,
      listen: { host: options.host ?? "127.0.0.1", port: options.port ?? 0 },
      deps: {
        knownIncarnation: (peer) => this.known.get(`node${peer}`),
        rememberIncarnation: (peer, value) => this.remember(`node${peer}`, value),
        rememberAlone: (alone) => {
          if (this.isFull) throw NO_ROOM;
          this.alone = alone;
        },
        onRefused: (nodeId, code, sentence) => this.refusals.push({ nodeId, code, sentence }),
        checkProgress: (positions) => this.checked.push(positions),
        knownAddress: (peer) => options.places?.get(peer),
        rememberAddress: (peer, address) => {
          if (address === undefined) options.places?.delete(peer);
          else options.places?.set(peer, address);
        },
      },
      random: { next: () => Math.random(), identity: () => 1 },
      ...(options.resolve !== undefined && { resolve: options.resolve }),
      logger: this.logger,
      timings: options.timings,
      bounds: options.bounds,
      tls: options.tls,
    });
    this.follow(peers);
  }

  /** Sets the configuration's peers. @param settledBelow other replicas below this id have left permanently */
  follow(peers: readonly ReplicaId[], settledBelow = 0): this {
    const replicas = new Map<ReplicaId, NodeFacts>();
    for (const peer of peers) {
      const peerAddress = this.addresses.get(peer) ?? { host: "127.0.0.1", port: 1 };
      this.addresses.set(peer, peerAddress);
      replicas.set(peer, { nodeId: `node${peer}`, incarnation: 0, peerAddress, clientAddress: undefined });
    }
    this.network.follow({
      configuration: { voters: [this.replica, ...peers], learners: [] },
      replicas,
      onlyVoter: peers.length === 0 ? this.replica : 0,
      settledBelow,
    });
    return this;
  }

  listen(): this {
    this.address = this.network.listen();
    return this;
  }

  /** Sets the port that this node dials to reach the peer. */
  reach(peer: ReplicaId, port: number): this {
    const address = this.addresses.get(peer);
    if (address === undefined) throw new Error(`node${peer} is not a peer`);
    address.port = port;
    return this;
  }

  /** Sets the advertised address, which defaults to the listening address. */
  advertise(address = this.address): this {
    Object.assign(this.identity, { peerAddress: address });
    return this;
  }

  start(): this {
    this.network.start(this.events);
    return this;
  }

  private get logger(): Logger {
    const log = (_fields: object, message: string): number => this.logged.push(message);
    const warn = (fields: object, message: string): void => {
      log(fields, message);
      this.warnings.push({ ...fields, message });
    };
    return { debug: log, info: log, warn, error: log };
  }

  private readonly events: PeerEvents = {
    onFrame: (from, frame) => {
      this.happened.push(`frame ${from}`);
      this.frames.push({ from, bytes: frame.slice() });
      return this.decodable;
    },
    onConnected: (peer) => this.happened.push(`connected ${peer}`),
    onDisconnected: (peer) => this.happened.push(`disconnected ${peer}`),
  };

  private remember(nodeId: string, incarnation: string): void {
    if (!this.remembers) {
      this.failedToRemember++;
      throw new Error("disk full");
    }
    this.happened.push(`remember ${nodeId} ${incarnation}`);
    this.known.set(nodeId, incarnation);
  }
}

/** Returns two nodes that listen and know each other's address, but are not started. */
export function pairOfNodes(first: TestNodeOptions = {}, second: TestNodeOptions = {}): [TestNode, TestNode] {
  const a = new TestNode(1, [2], first).listen();
  const b = new TestNode(2, [1], second).listen();
  a.reach(2, b.address.port);
  b.reach(1, a.address.port);
  return [a, b];
}

/** A peer that sends the frames that the test chooses, including invalid ones. */
export class ScriptedPeer {
  readonly received: { readonly type: number; readonly body: Uint8Array }[] = [];
  closed = false;
  private readonly decoder = new FrameDecoder(1024 * 1024);
  private socket: Bun.Socket<undefined> | undefined;

  private readonly handlers = {
    data: (_socket: Bun.Socket<undefined>, chunk: Uint8Array) => {
      this.decoder.push(chunk, (type, body) => this.received.push({ type, body: body.slice() }) > 0);
    },
    close: () => {
      this.closed = true;
    },
    error: () => {},
  };

  static async dial(port: number): Promise<ScriptedPeer> {
    const peer = new ScriptedPeer();
    peer.socket = await Bun.connect<undefined>({ hostname: "127.0.0.1", port, socket: peer.handlers });
    return peer;
  }

  /** Dials with TLS and sends a hello right after the handshake, whatever its outcome. */
  static async dialTls(port: number, tls: Bun.TLSOptions, greeting: Partial<Greeting> = {}): Promise<ScriptedPeer> {
    const peer = new ScriptedPeer();
    const socket = { ...peer.handlers, handshake: () => peer.hello(greeting) };
    peer.socket = await Bun.connect<undefined>({ hostname: "127.0.0.1", port, tls, socket });
    return peer;
  }

  /** Accepts connections and answers each hello with `reply`. If `deaf`, then stops reading until {@link resume}. */
  static accept(reply: (peer: ScriptedPeer) => void, deaf = false): { port: number; peer: ScriptedPeer; stop(): void } {
    const peer = new ScriptedPeer();
    const server = Bun.listen<undefined>({
      hostname: "127.0.0.1",
      port: 0,
      socket: {
        ...peer.handlers,
        data: (socket, chunk) => {
          peer.handlers.data(socket, chunk);
          if (peer.socket === socket || peer.received.length === 0) return;
          peer.socket = socket;
          if (deaf) socket.pause();
          reply(peer);
        },
      },
    });
    return { port: server.port, peer, stop: () => server.stop(true) };
  }

  raw(bytes: Uint8Array | string): void {
    this.socket?.write(bytes as Uint8Array<ArrayBuffer>);
  }

  send(type: FrameType, body: Uint8Array): void {
    this.raw(frameOf(type, body));
  }

  hello(greeting: Partial<Greeting>): void {
    this.send(frameTypes.hello, encodeGreeting(greetingOf(greeting)));
  }

  welcome(greeting: Partial<Greeting>): void {
    this.send(frameTypes.welcome, encodeGreeting(greetingOf(greeting)));
  }

  resume(): void {
    this.socket?.resume();
  }

  close(): void {
    this.socket?.terminate();
  }
}

/** Builds a greeting, by default from node2 to node1. */
export function greetingOf(changes: Partial<Greeting> = {}): Greeting {
  const peerAddress = { host: "127.0.0.1", port: 9002 };
  return {
    clusterId: CLUSTER_ID,
    nodeId: "node2",
    replica: 2,
    incarnation: "incarnation-2",
    targetNodeId: "node1",
    peerAddress,
    clientAddress: undefined,
    queueStore: "embedded",
    processId: 1,
    targetRecord: { incarnation: "", positions: [] },
    ...changes,
  };
}

/** The greeting from node2 in each layout before 0.7.0, by the field that ends it. */
export function earlierGreetings(): [lastField: string, bytes: Uint8Array][] {
  const bytes = encodeGreeting(greetingOf());
  const afterStore = Buffer.from(bytes).indexOf("embedded") + "embedded".length;
  // An empty text takes one byte, for its length.
  return [
    ["the client address", bytes.slice(0, afterStore - "embedded".length - 1)],
    ["the queue store", bytes.slice(0, afterStore)],
    ["the SQS key", bytes.slice(0, afterStore + 1)],
    ["the digests of settings", bytes.slice(0, afterStore + 2)],
  ];
}

export function frameOf(type: FrameType, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(body.length + 64);
  return bytes.slice(0, writeFrame(bytes, type, body));
}

export async function connected(a: TestNode, b: TestNode): Promise<void> {
  await eventually("both are connected", () => {
    return a.network.isConnected(b.replica) && b.network.isConnected(a.replica);
  });
}

/** Returns helpers that stop their nodes after each test. Call it once per test file. */
export function nodesOfThisFile() {
  const stops: (() => void)[] = [];
  afterEach(() => {
    for (const stop of stops.splice(0)) stop();
  });
  const stopLater = (...nodes: TestNode[]): void => {
    for (const node of nodes) stops.push(() => node.network.stop());
  };
  const startedPair = (first: TestNodeOptions = {}, second: TestNodeOptions = {}): [TestNode, TestNode] => {
    const [a, b] = pairOfNodes(first, second);
    stopLater(a, b);
    a.start();
    b.start();
    return [a, b];
  };
  return { stops, stopLater, startedPair };
}
