import type { Adversary, AdversaryTools, Lie, MakeAdversary } from "../../../core/pbft/adversary.ts";
import { makeBatch, makeBundle } from "../../../core/pbft/content.ts";
import type { Batch, Message } from "../../../core/pbft/types.ts";
import { AdversarySigner } from "./adversary-signer.ts";

/** Receives messages but sends none. */
export const silent: MakeAdversary = () => ({ send: () => [] });

/** Sends only to a fixed random subset of the replicas. */
export const selective: MakeAdversary = ({ validators, random }) => {
  const ignored = new Set(Array.from({ length: validators.count }, (_, i) => i).filter(() => random.chance(0.5)));
  return { send: (to, message) => (ignored.has(to) ? [] : [message]) };
};

/** Votes normally but withholds the requests that the votes refer to. */
export const withholding: MakeAdversary = () => ({
  send: (_to, message) => (["bundle", "body", "decided"].includes(message.type) ? [] : [message]),
});

/** Sends votes for different digests to different replicas. */
export const twoFacedVoter: MakeAdversary = (tools) => {
  const signer = new AdversarySigner(tools);
  return {
    send(to, message) {
      if ((message.type !== "prepare" && message.type !== "commit") || to % 2 === 0) return [message];
      const other = tools.sha256(Uint8Array.fromHex(message.digest)).toHex();
      return [signer.vote(message.type, message, other)];
    },
  };
};

/** As primary, proposes different batches to different replicas. As backup, sends conflicting votes. */
export const equivocator: MakeAdversary = (tools) => {
  const signer = new AdversarySigner(tools);
  const voter = twoFacedVoter(tools);
  return {
    send(to, message) {
      const isPrimary = "view" in message && tools.validators.primary(message.view) === tools.self;
      if (!isPrimary) return voter.send(to, message);
      if (message.type !== "prePrepare" || to % 2 === 0) return [message];
      return [signer.prePrepare(message.view, message.batch, signer.otherBatch(message))];
    },
  };
};

/** Answers fetches with the wrong batch, and catch-up requests with invalid certificates. */
export const swapper: MakeAdversary = ({ sha256 }) => {
  const another = ({ header, bundles }: Batch): Batch => makeBatch(sha256, header.timeMs + 1, bundles.slice(1));
  return {
    send(_to, message) {
      if (message.type === "body") return [{ ...message, body: another(message.body) }];
      if (message.type !== "decided") return [message];
      const batches = message.batches.map(({ certificate, body }) => {
        const [one] = certificate.commits;
        // Repeat one replica's commit to fill the quorum.
        const commits = one === undefined ? [] : certificate.commits.map(() => one);
        return { certificate: { ...certificate, commits }, body };
      });
      return [{ ...message, batches }];
    },
  };
};

/** Impersonates other replicas, signing with its own key. */
export const forger: MakeAdversary = ({ self, validators, random }) => {
  const another = (): number => (self + 1 + random.int(Math.max(1, validators.count - 1))) % validators.count;
  return {
    send(_to, message) {
      return random.chance(0.5) ? [message, impersonate(another(), message)] : [message];
    },
  };
};

function impersonate(replica: number, message: Message): Message {
  switch (message.type) {
    case "prepare":
    case "commit":
    case "executed":
    case "viewChange":
      return { ...message, replica };
    case "bundle":
      return { ...message, bundle: { ...message.bundle, replica } };
    case "prePrepare":
    case "newView":
      return { ...message, view: message.view + 1 };
    case "stable": {
      const [first] = message.certificate.executed;
      const executed = message.certificate.executed.map((each) => ({
        ...each,
        signature: first?.signature ?? each.signature,
      }));
      return { ...message, certificate: { ...message.certificate, executed } };
    }
    default:
      return message;
  }
}

const MOST_KEPT = 300;
const OFTEN = 0.3;

/** Records a sample of all messages and replays them later. */
export const replayer: MakeAdversary = ({ validators, self, random }): Adversary => {
  const kept: Message[] = [];
  const keep = (message: Message): void => {
    if (kept.length < MOST_KEPT) kept.push(message);
    else kept[random.int(MOST_KEPT)] = message;
  };
  return {
    send(_to, message) {
      keep(message);
      return [message];
    },
    hear(_from, message) {
      keep(message);
      return true;
    },
    act() {
      const to = random.int(validators.count);
      if (to === self || kept.length === 0 || !random.chance(OFTEN)) return [];
      return [{ to, message: random.pick(kept) }];
    },
  };
};

/** Orders correctly but reports false results, to clients and in checkpoints. */
export const wrongResults: MakeAdversary = (tools) => {
  const signer = new AdversarySigner(tools);
  return {
    send(_to, message) {
      if (message.type !== "executed") return [message];
      const { outcome, batch } = message;
      const falsified = tools.random.chance(0.5)
        ? { ...outcome, resultRoot: signer.anyDigest() }
        : { ...outcome, chainHash: signer.anyDigest() };
      return [signer.executed(batch, falsified)];
    },
  };
};

/** As primary, delays each proposal, but not long enough to trigger a timeout. */
export function slowPrimary(delayMs: number): Adversary {
  let nowMs = 0;
  const held: (Lie & { readonly dueMs: number })[] = [];
  return {
    send(to, message) {
      if (message.type !== "prePrepare") return [message];
      held.push({ to, message, dueMs: nowMs + delayMs });
      return [];
    },
    act(at) {
      nowMs = at;
      const due = held.filter(({ dueMs }) => dueMs <= nowMs);
      held.splice(0, due.length);
      return due;
    },
  };
}

/** How many messages of each kind `flooder` sends per tick. */
const AT_ONCE = 3;

/** Floods peers with its own requests, votes for distant batches and views, and fetches. */
export const flooder: MakeAdversary = (tools) => {
  const signer = new AdversarySigner(tools);
  let lastBundle = 0;
  return {
    send: (_to, message) => [message],
    act() {
      const lies: Lie[] = [];
      const to = tools.random.int(tools.validators.count);
      if (to === tools.self) return lies;
      for (let i = 0; i < AT_ONCE; i++) {
        lastBundle++;
        for (const message of flood(tools, signer, lastBundle)) lies.push({ to, message });
      }
      return lies;
    },
  };
};

function flood({ self, sha256, random }: AdversaryTools, signer: AdversarySigner, number: number): Message[] {
  const digest = signer.anyDigest();
  const far = { view: random.int(5), batch: 1 + random.int(200) };
  const client = { type: "vouched", name: `flood-${number}` } as const;
  const content = { replica: self, number, requests: [{ client, timestamp: 1, operation: new Uint8Array(50) }] };
  const unsigned = makeBundle(sha256, { ...content, signature: new Uint8Array(0) });
  const signature = signer.sign({ type: "bundle", view: 0, number, digest: unsigned.digest });
  return [
    { type: "bundle", bundle: { ...unsigned, signature } },
    signer.vote("prepare", far, digest),
    signer.vote("commit", far, digest),
    { type: "catchUp", from: 1 },
    { type: "fetch", batch: far.batch, digest },
    { type: "witness", votes: [signer.vote("prepare", far, digest)] },
  ];
}
