import type { Digest } from "../../../core/kernel/digest.ts";
import { makeBatch, outcomeDigest } from "../../../core/pbft/content.ts";
import { type Statement, statementBytes } from "../../../core/pbft/statement.ts";
import type { Batch, Executed, Outcome, PrePrepare, SignedVote, Vote } from "../../../core/pbft/types.ts";
import type { AdversaryTools } from "../../../core/pbft/adversary.ts";

/** Builds arbitrary messages and signs them with the adversary's own key. */
export class AdversarySigner {
  constructor(private readonly tools: AdversaryTools) {}

  sign(statement: Statement): Uint8Array {
    return this.tools.sign(statementBytes(this.tools.realm, statement));
  }

  prePrepare(view: number, batch: number, body: Batch): PrePrepare {
    const { header, digest } = body;
    const signature = this.sign({ type: "prePrepare", view, number: batch, digest });
    return { type: "prePrepare", view, batch, header, digest, signature };
  }

  vote(type: Vote["type"], { view, batch }: Pick<SignedVote, "view" | "batch">, digest: Digest): Vote {
    const signature = this.sign({ type, view, number: batch, digest });
    return { type, view, batch, digest, replica: this.tools.self, signature };
  }

  executed(batch: number, outcome: Outcome): Executed {
    const digest = outcomeDigest(this.tools.sha256, outcome);
    const signature = this.sign({ type: "executed", view: 0, number: batch, digest });
    return { type: "executed", batch, outcome, replica: this.tools.self, signature };
  }

  /** A valid batch that differs from the proposed one. */
  otherBatch({ header }: PrePrepare, more = 1): Batch {
    return makeBatch(this.tools.sha256, header.timeMs + more, []);
  }

  /** A digest that matches no batch. */
  anyDigest(): Digest {
    return this.tools.sha256(Uint8Array.of(this.tools.random.int(256), this.tools.random.int(256))).toHex();
  }
}
