/** Costs that have no peer, each beside the least that it could be. */
import { verifyReceipt } from "mufakat";
import { checkBody } from "../clients/body.ts";
import { loop } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { confirm, newEntry } from "./calls.ts";
import { connectTo } from "./mufakat.ts";
import type { CallSetup, Run } from "./setups.ts";

/** About the size of what a validator signs. */
const VOTE_BYTES = 100;

/** Publishes one event at a time, and waits for the one listener whose key matches. */
async function keyedEvents({ ports, name, data }: CallSetup, length: number): Promise<Run> {
  const topic = connectTo(ports).topic(`${name}-${length}`);
  const received = new Credits();
  const listen = (number: number): Promise<unknown> => {
    const handler = (event: unknown): void => {
      confirm(number === 0, number);
      checkBody(event, data);
      received.give();
    };
    return topic.listen(handler, { keys: [`key-${number}`] });
  };
  await Promise.all(Array.from({ length }, (_, number) => listen(number)));
  return (seconds) => loop(1, seconds, () => Promise.all([topic.publish(data, { key: "key-0" }), received.take(1)]));
}

/** Each of the `callers` is a listener. */
export function manyListeners(setup: CallSetup): Promise<Run> {
  return keyedEvents(setup, setup.callers);
}

export function oneListener(setup: CallSetup): Promise<Run> {
  return keyedEvents(setup, 1);
}

export async function receipts(setup: CallSetup): Promise<Run> {
  const receipt = await connectTo(setup.ports).ledger.submit(newEntry(setup));
  const verify = async (): Promise<void> =>
    checkBody((await verifyReceipt(receipt, setup.genesis ?? "")).operation, setup.data);
  return (seconds) => loop(1, seconds, verify);
}

/** Checks as many signatures as a receipt has, with a key that is already imported. */
export async function signatures(setup: CallSetup): Promise<Run> {
  const { commit, executed } = (await connectTo(setup.ports).ledger.submit(newEntry(setup))).certificate;
  const { subtle } = crypto;
  const { publicKey, privateKey } = (await subtle.generateKey("Ed25519", false, ["sign", "verify"])) as CryptoKeyPair;
  const vote = new Uint8Array(VOTE_BYTES);
  const signature = await subtle.sign("Ed25519", privateKey, vote);
  const verify = async (): Promise<void> => {
    for (let left = commit.signatures.length + executed.signatures.length; left > 0; left--) {
      confirm(await subtle.verify("Ed25519", publicKey, signature, vote), left);
    }
  };
  return (seconds) => loop(1, seconds, verify);
}
