import { hash } from "node:crypto";
import type { Sha256 } from "../../../../core/kernel/digest.ts";

export const sha256: Sha256 = (bytes) => hash("sha256", bytes, "buffer");
