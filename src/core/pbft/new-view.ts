import type { Digest } from "../kernel/digest.ts";
import type { Certificates } from "./certificates.ts";
import type { ExecutedCertificate, NewView, PreparedCertificate, ViewChange } from "./types.ts";
import type { Validators } from "./validators.ts";

/** The initial contents of a new view. */
export interface Plan {
  /** The view continues after this checkpoint, or from the set's first batch if undefined. */
  readonly stable: ExecutedCertificate | undefined;
  /** Consecutive batches. */
  readonly chosen: readonly { readonly batch: number; readonly digest: Digest }[];
}

/**
 * Computes what a new view must preserve (OSDI 1999 §4.4): for each batch number, the digest prepared in the latest
 * view, or the null batch. Every executed batch is included, because the quorum that prepared it shares an honest
 * replica with any other quorum.
 *
 * The primary computes the plan from a quorum of view-change messages, and each backup checks the plan against the same
 * messages. A backup that used the messages it had received itself could compute a different plan, and the view change
 * would never complete (fabric#1111).
 */
export class NewViews {
  constructor(
    private readonly validators: Validators,
    private readonly certificates: Certificates,
    /** The digest of a batch without bundles. */
    private readonly nullDigest: Digest,
  ) {}

  plan(viewChanges: readonly ViewChange[]): Plan {
    let stable: ExecutedCertificate | undefined;
    const latest = new Map<number, PreparedCertificate>();
    for (const viewChange of viewChanges) {
      if ((viewChange.stable?.batch ?? 0) > (stable?.batch ?? 0)) stable = viewChange.stable;
      for (const certificate of viewChange.prepared) {
        const known = latest.get(certificate.batch);
        if (known === undefined || certificate.view > known.view) latest.set(certificate.batch, certificate);
      }
    }
    const last = Math.max(0, ...latest.keys());
    const chosen: { batch: number; digest: Digest }[] = [];
    for (let batch = (stable?.batch ?? this.certificates.start) + 1; batch <= last; batch++) {
      chosen.push({ batch, digest: latest.get(batch)?.digest ?? this.nullDigest });
    }
    return { stable, chosen };
  }

  /** @returns undefined if the new-view message is invalid */
  check({ view, viewChanges, chosen }: NewView): Plan | undefined {
    const replicas = new Set(viewChanges.map(({ replica }) => replica));
    if (replicas.size < this.validators.quorum) return undefined;
    const isSound = viewChanges.every((each) => each.view === view && this.certificates.isViewChange(each));
    if (!isSound) return undefined;
    const plan = this.plan(viewChanges);
    const isEqual =
      plan.chosen.length === chosen.length &&
      plan.chosen.every(({ batch, digest }, i) => chosen[i]?.batch === batch && chosen[i]?.digest === digest);
    return isEqual ? plan : undefined;
  }
}
