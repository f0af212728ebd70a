import * as bullmq from "bullmq";
import { loadedCopies } from "./preload/copies.ts";

/** Every loaded copy of BullMQ. A linked package (`npm link`) imports a different copy than the application. */
export function allCopies(): Partial<typeof bullmq>[] {
  return [bullmq, ...loadedCopies().map((copy) => copy.exports)];
}
