/** A small replay budget. The builds of a node wait while the file `DATA.hold-builds` exists. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { WorkerSnapshotMaker } from "../../../src/node/server/plumbing/snapshots/worker-snapshot-maker.ts";
import { changeLimits } from "../engine/change-limits.ts";

changeLimits({ maxReplayWork: 10_000 });

// oxlint-disable-next-line typescript/unbound-method -- it is called with its object below
const { make } = WorkerSnapshotMaker.prototype;
WorkerSnapshotMaker.prototype.make = function (order, done) {
  const data = join(this["deps"].snapshotDirectory, "..");
  if (existsSync(`${data}.hold-builds`)) setTimeout(() => this.make(order, done), 100);
  else make.call(this, order, done);
};
