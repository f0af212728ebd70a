import type { ApiError } from "../../../../api/errors.ts";
import type { Operation } from "../../../../api/operation.ts";
import type { Rights } from "../handlers/rights.ts";

/** A waiting request or a connection, which must end when its token stops being valid. */
export interface Watch {
  readonly operation: Operation;
  readonly rights: Rights;
  end(refusal: ApiError): void;
}

/**
 * Groups watches by token and operation, so that a check of 10,000 idle connections costs as much as a check of one.
 */
export class Watches {
  size = 0;
  private readonly groups = new Map<Rights, Map<Operation, Set<Watch>>>();

  add(watch: Watch): void {
    const { rights, operation } = watch;
    const own = this.groups.get(rights) ?? new Map<Operation, Set<Watch>>();
    this.groups.set(rights, own.set(operation, (own.get(operation) ?? new Set<Watch>()).add(watch)));
    this.size++;
  }

  delete(watch: Watch): void {
    if (this.groups.get(watch.rights)?.get(watch.operation)?.delete(watch) === true) this.size--;
  }

  /** Ends and removes the watches for which `refusalOf` returns an error, and drops the groups that become empty. */
  check(refusalOf: (operation: Operation, rights: Rights) => ApiError | undefined): void {
    for (const [rights, own] of this.groups) {
      for (const [operation, watches] of own) {
        const refusal = refusalOf(operation, rights);
        if (refusal !== undefined) this.endAll(watches, refusal);
        if (watches.size === 0) own.delete(operation);
      }
      if (own.size === 0) this.groups.delete(rights);
    }
  }

  private endAll(watches: ReadonlySet<Watch>, refusal: ApiError): void {
    for (const watch of watches) {
      this.delete(watch);
      watch.end(refusal);
    }
  }
}
