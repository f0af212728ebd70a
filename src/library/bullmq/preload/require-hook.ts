import Module, { createRequire } from "node:module";
import { type BullmqModule, isBullmq, loadedCopies, moduleCache } from "./copies.ts";

/** The copy that `require("bullmq")` returns during {@link requireWithCopy}. */
let substitute: BullmqModule | undefined;

/** Reports each copy of BullMQ that has loaded, and each later one before the application gets it. */
export function watchCopies(onCopy: (copy: BullmqModule) => void): void {
  loadedCopies().forEach((copy) => onCopy(copy));
  // oxlint-disable-next-line typescript/unbound-method -- it is called with its module
  const original = Module.prototype.require;
  let isReporting = false;
  Module.prototype.require = function (this: Module | undefined, ...parameters: [id: string]): unknown {
    const [id] = parameters;
    if (id === "bullmq" && substitute !== undefined) return substitute.exports;
    const exports: unknown = original.apply(this, parameters);
    // An `import` of BullMQ does not pass through here. But BullMQ's main module requires "./classes" while it loads,
    // so that call reveals each new copy.
    if (id !== "./classes" || isReporting || this === undefined || !isBullmq(this.filename, exports)) return exports;
    isReporting = true;
    try {
      onCopy(this);
    } finally {
      isReporting = false;
    }
    return exports;
  };
}

/**
 * Loads a module that imports BullMQ, and gives it this copy. Its own folder may resolve to another copy or to none.
 * The module does not stay in the cache, so that each copy gets a backend that throws its own classes of errors.
 */
export function requireWithCopy(file: string, copy: BullmqModule): unknown {
  const cached = moduleCache[file];
  delete moduleCache[file];
  substitute = copy;
  try {
    return createRequire(file)(file);
  } finally {
    substitute = undefined;
    if (cached === undefined) delete moduleCache[file];
    else moduleCache[file] = cached;
  }
}
