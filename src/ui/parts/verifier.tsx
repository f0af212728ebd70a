import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { messageOf } from "../../core/kernel/thrown.ts";
import type { Caller } from "../../library/client/caller.ts";
import { ledgerMethods } from "../../library/client/ledger.ts";
import { jsonOf } from "../../library/client/ledger/receipt.ts";
import { visible } from "../format.ts";
import { Card, Notice, Payload } from "./layout.tsx";

const MAX_GENESIS_BYTES = 64 * 1024;

/**
 * Verifies a ledger entry in the browser. The genesis file must come from the user, because a node that supplied the
 * keys could forge any proof.
 */
export function Verifier({ caller, last }: { caller: Caller; last: number }): VNode {
  const [verdict, setVerdict] = useState<VNode>();
  const verify = async (form: FormData): Promise<void> => {
    const file = form.get("genesis") as File;
    const sequence = Number(form.get("entry") || Math.max(1, last));
    setVerdict(<Notice tone="plain">Checking entry {sequence}…</Notice>);
    try {
      if (file.size > MAX_GENESIS_BYTES) throw new Error("The file is too large to be a genesis.json.");
      const { certificate } = await ledgerMethods(caller).ledger.entry(sequence, { genesis: await file.text() });
      const signers = certificate.commit.signatures.map(({ node }) => node).join(", ");
      const keys = certificate.changes ? "keys that follow from your file" : "the keys in your file";
      setVerdict(
        <>
          <Notice tone="good">
            Entry {sequence} is verified: {signers} signed it with {keys}.
          </Notice>
          <Payload text={jsonOf(certificate.operation).text} />
        </>,
      );
    } catch (error) {
      setVerdict(
        <Notice tone="bad">
          Entry {sequence} is not verified. {visible(messageOf(error))}
        </Notice>,
      );
    }
  };
  return (
    <Card title="Verify an entry" note="This browser checks the signatures and Merkle paths" isHalf>
      <form
        class="fields"
        onInput={() => setVerdict(undefined)}
        onSubmit={(event) => {
          event.preventDefault();
          void verify(new FormData(event.currentTarget));
        }}
      >
        <label>
          Your genesis.json
          <input type="file" name="genesis" accept=".json" required />
        </label>
        <label>
          Entry
          <input type="number" name="entry" min={1} placeholder="latest" />
        </label>
        <button class="solid accent">Verify</button>
      </form>
      {verdict}
      <p class="muted">
        The keys come from your file, which is not uploaded. mufakat init writes it; after npm start it is in the data
        directory. A node served this page, so use mufakat ledger verify if you distrust that node.
      </p>
    </Card>
  );
}
