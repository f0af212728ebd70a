import type { NewView, PreparedCertificate, ViewChange } from "../../../core/pbft/types.ts";
import { newViewDigest, viewChangeDigest } from "../../../core/pbft/view-codec.ts";
import type { AdversaryTools, MakeAdversary } from "../../../core/pbft/adversary.ts";
import { AdversarySigner } from "./adversary-signer.ts";

/**
 * Attacks view changes: invents prepared certificates, omits real ones and keeps requesting new views. As primary,
 * starts views that drop prepared batches.
 */
export const viewWrecker: MakeAdversary = (tools) => {
  const signer = new AdversarySigner(tools);
  return {
    send(_to, message) {
      if (message.type === "viewChange" && message.replica === tools.self) return [falsify(message, tools, signer)];
      const leads = message.type === "newView" && tools.validators.primary(message.view) === tools.self;
      return leads ? [forgetful(message, tools, signer)] : [message];
    },
    act() {
      const to = tools.random.int(tools.validators.count);
      if (to === tools.self || !tools.random.chance(0.02)) return [];
      const view = 1 + tools.random.int(1_000_000);
      const empty = { type: "viewChange", replica: tools.self, view, stable: undefined, prepared: [] } as const;
      return [{ to, message: signed(empty, tools, signer) }];
    },
  };
};

function signed(
  viewChange: Omit<ViewChange, "signature">,
  { sha256 }: AdversaryTools,
  signer: AdversarySigner,
): ViewChange {
  const digest = viewChangeDigest(sha256, viewChange);
  return { ...viewChange, signature: signer.sign({ type: "viewChange", view: viewChange.view, number: 0, digest }) };
}

function falsify(viewChange: ViewChange, tools: AdversaryTools, signer: AdversarySigner): ViewChange {
  const { random } = tools;
  if (random.chance(0.3)) return signed({ ...viewChange, prepared: [] }, tools, signer);
  const prepared = viewChange.prepared.map((certificate) => alone(certificate, tools, signer));
  const { stable, view } = viewChange;
  const first = (stable?.batch ?? 0) + 1;
  const invented = prepared.length > 0 ? prepared : [alone({ view: view - 1, batch: first }, tools, signer)];
  return signed({ ...viewChange, prepared: invented }, tools, signer);
}

/** A certificate that repeats this replica's vote to fill the quorum. */
function alone(
  { view, batch }: Pick<PreparedCertificate, "view" | "batch">,
  { self, validators }: AdversaryTools,
  signer: AdversarySigner,
): PreparedCertificate {
  // Use a view in which this replica was primary, so it can sign the pre-prepare too.
  const led = Math.max(self, view - ((((view - self) % validators.count) + validators.count) % validators.count));
  const digest = signer.anyDigest();
  const prepare = signer.vote("prepare", { view: led, batch }, digest);
  const prePrepare = signer.sign({ type: "prePrepare", view: led, number: batch, digest });
  const prepares = Array.from({ length: validators.quorum }, () => prepare);
  return { view: led, batch, digest, prePrepare, prepares };
}

function forgetful(newView: NewView, tools: AdversaryTools, signer: AdversarySigner): NewView {
  const { view, viewChanges, chosen } = newView;
  const other = tools.random.chance(0.5)
    ? chosen.slice(0, -1)
    : chosen.map(({ batch }) => {
        const digest = signer.anyDigest();
        return { batch, digest, signature: signer.sign({ type: "prePrepare", view, number: batch, digest }) };
      });
  const few = tools.random.chance(0.3) ? viewChanges.slice(1) : viewChanges;
  const whole = { type: "newView", view, viewChanges: few, chosen: other } as const;
  const digest = newViewDigest(tools.sha256, whole);
  return { ...whole, signature: signer.sign({ type: "newView", view, number: 0, digest }) };
}
