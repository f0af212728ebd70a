import { unreachable } from "../kernel/assert.ts";
import type { Sha256 } from "../kernel/digest.ts";
import { outcomeDigest } from "./content.ts";
import { type Realm, requestBytes, type Statement, statementBytes } from "./statement.ts";
import type {
  Batch,
  Bundle,
  CommitCertificate,
  ExecutedCertificate,
  Message,
  NewView,
  PreparedCertificate,
  ReplicaId,
  SignedVote,
  ViewChange,
} from "./types.ts";
import type { Validators } from "./validators.ts";
import { newViewDigest, viewChangeDigest } from "./view-codec.ts";

/** A signature to verify. */
export interface SignatureCheck {
  /** A replica, or the public key of a client. */
  readonly signer: ReplicaId | Uint8Array;
  readonly bytes: Uint8Array;
  readonly signature: Uint8Array;
}

/** A signature to verify, with its signer's public key. */
export interface Claim extends SignatureCheck {
  readonly signer: Uint8Array;
}

/**
 * Lists every signature in a message, including those in its certificates. The host verifies them together, possibly
 * off the event loop (rule D10), before it delivers the message, so the protocol never sees an invalid signature.
 */
export class RequiredSignatures {
  constructor(
    private readonly realm: Realm,
    private readonly validators: Validators,
    private readonly sha256: Sha256,
  ) {}

  of(message: Message): SignatureCheck[] {
    switch (message.type) {
      case "bundle":
        return this.ofBundle(message.bundle);
      case "prePrepare": {
        const { view, batch: number, digest, signature } = message;
        return [this.by(this.validators.primary(view), { type: "prePrepare", view, number, digest }, signature)];
      }
      case "prepare":
      case "commit":
        return [this.ofVote(message)];
      case "executed":
        return this.ofExecuted({ ...message, executed: [message] });
      case "viewChange":
        return this.ofViewChange(message);
      case "newView":
        return this.ofNewView(message);
      case "body":
        return this.ofBatch(message.body);
      case "decided":
        return message.batches.flatMap(({ certificate, body }) => {
          return [...this.ofCommitted(certificate), ...this.ofBatch(body)];
        });
      case "stable":
        return this.ofExecuted(message.certificate);
      case "witness":
        return message.votes.map((vote) => this.ofVote(vote));
      case "evidence":
        return [this.ofVote(message.evidence.first), this.ofVote(message.evidence.second)];
      case "status":
      case "fetch":
      case "catchUp":
        return [];
      default:
        return unreachable(message);
    }
  }

  ofCommitted({ view, batch: number, digest, commits }: CommitCertificate): SignatureCheck[] {
    const statement = statementBytes(this.realm, { type: "commit", view, number, digest });
    return commits.map(({ replica, signature }) => ({ signer: replica, bytes: statement, signature }));
  }

  ofExecuted({ batch, outcome, executed }: ExecutedCertificate): SignatureCheck[] {
    const digest = outcomeDigest(this.sha256, outcome);
    const statement = statementBytes(this.realm, { type: "executed", view: 0, number: batch, digest });
    return executed.map(({ replica, signature }) => ({ signer: replica, bytes: statement, signature }));
  }

  /** The signature of the bundle's node, and the signatures of the clients that have their own keys. */
  ofBundle({ replica, number, requests, digest, signature }: Bundle): SignatureCheck[] {
    const checks = [this.by(replica, { type: "bundle", view: 0, number, digest }, signature)];
    for (const { client, timestamp, operation } of requests) {
      if (client.type === "vouched") continue;
      const bytes = requestBytes(this.realm.clusterId, timestamp, operation);
      checks.push({ signer: client.publicKey, bytes, signature: client.signature });
    }
    return checks;
  }

  ofVote({ type, view, batch: number, digest, replica, signature }: SignedVote): SignatureCheck {
    return this.by(replica, { type, view, number, digest }, signature);
  }

  private ofBatch({ bundles }: Batch): SignatureCheck[] {
    return bundles.flatMap((bundle) => this.ofBundle(bundle));
  }

  private ofPrepared({ view, batch: number, digest, prePrepare, prepares }: PreparedCertificate): SignatureCheck[] {
    const statement = statementBytes(this.realm, { type: "prepare", view, number, digest });
    return [
      this.by(this.validators.primary(view), { type: "prePrepare", view, number, digest }, prePrepare),
      ...prepares.map(({ replica, signature }) => ({ signer: replica, bytes: statement, signature })),
    ];
  }

  private ofViewChange(viewChange: ViewChange): SignatureCheck[] {
    const { view, replica, stable, prepared, signature } = viewChange;
    const digest = viewChangeDigest(this.sha256, viewChange);
    return [
      this.by(replica, { type: "viewChange", view, number: 0, digest }, signature),
      ...(stable === undefined ? [] : this.ofExecuted(stable)),
      ...prepared.flatMap((certificate) => this.ofPrepared(certificate)),
    ];
  }

  private ofNewView(newView: NewView): SignatureCheck[] {
    const { view, viewChanges, chosen, signature } = newView;
    const primary = this.validators.primary(view);
    const digest = newViewDigest(this.sha256, newView);
    return [
      this.by(primary, { type: "newView", view, number: 0, digest }, signature),
      ...viewChanges.flatMap((viewChange) => this.ofViewChange(viewChange)),
      ...chosen.map(({ batch: number, digest: of, signature: signed }) => {
        return this.by(primary, { type: "prePrepare", view, number, digest: of }, signed);
      }),
    ];
  }

  private by(signer: ReplicaId, statement: Statement, signature: Uint8Array): SignatureCheck {
    return { signer, bytes: statementBytes(this.realm, statement), signature };
  }
}
