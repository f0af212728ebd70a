import { ApiError } from "../../src/api/errors.ts";
import type { Operation } from "../../src/api/operation.ts";
import { nodeLimits } from "../../src/node/limits.ts";
import { type Intake, MAX_INSPECTED_BYTES } from "../../src/node/server/plumbing/memory/intake.ts";
import { bodyBytes } from "./input.ts";

/**
 * Requests that store nothing, such as acks, may use this multiple of the memory for waiting requests. They then still
 * get through when producers have filled that memory.
 */
const RESERVED_FRACTION = 1.25;
/**
 * Bodies whose signatures are not checked yet may use only this fraction of the memory for waiting requests. The id of
 * an SQS key is public, so any client can send such bodies.
 */
const UNVERIFIED_FRACTION = 0.5;

/**
 * Counts one large body towards the node's {@link Intake}. The body is read before the request waits for memory,
 * because the runtime buffers a megabyte of an unread body anyway.
 */
export class Upload {
  private heldBytes = 0;
  private workBytes = 0;

  constructor(
    private readonly intake: Intake,
    private readonly operation: Operation,
    private readonly isUnverified: boolean,
  ) {}

  /** Resolves when the body has arrived and the node has room to work on it. @throws {ApiError} */
  async read(request: Request, maxBytes: number): Promise<Uint8Array> {
    try {
      const bytes = await this.receiveBody(request, maxBytes);
      if (this.operation.stores === undefined || bytes.length <= nodeLimits.smallRequestBytes) return bytes;
      if (this.intake.hasRoom) this.begin(bytes.length);
      else if (this.stores(bytes)) {
        // The body may have been admitted into the extra memory for requests that store nothing (`RESERVED_FRACTION`).
        // It turns out to store data, so it must not occupy that memory while it waits.
        if (!this.surelyStores(bytes.length) && this.intake.holdsTooMuch)
          throw new ApiError("limit", this.intake.refusal);
        await this.waitForRoom(request, bytes.length);
      }
      return bytes;
    } finally {
      this.free();
    }
  }

  /** Call when the request has been answered. */
  end(): void {
    this.intake.end(this.workBytes);
  }

  private surelyStores(size: number): boolean {
    const { stores } = this.operation;
    return stores === true || (stores !== undefined && size > MAX_INSPECTED_BYTES);
  }

  private stores(body: Uint8Array): boolean {
    const { stores } = this.operation;
    if (typeof stores !== "function" || this.surelyStores(body.length)) return true;
    try {
      return stores(JSON.parse(new TextDecoder().decode(body)));
    } catch {
      // Treat a malformed body as one that stores data. The route reports the error later.
      return true;
    }
  }

  private async receiveBody(request: Request, maxBytes: number): Promise<Uint8Array> {
    const { intake } = this;
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
    let isAborted = false;
    const abort = (): void => {
      isAborted = true;
      this.free();
      reject(new ApiError("limit", intake.refusal));
    };
    const hold = (size: number): void => {
      if (size <= nodeLimits.smallRequestBytes) return;
      const fraction =
        (this.surelyStores(size) ? 1 : RESERVED_FRACTION) * (this.isUnverified ? UNVERIFIED_FRACTION : 1);
      const moreBytes = size - this.heldBytes;
      if (isAborted || !intake.tryHold(moreBytes, fraction)) throw new ApiError("limit", intake.refusal);
      // To make room, the `Intake` aborts a slow upload, which may have been this one. The end of `read` then frees
      // these bytes.
      this.heldBytes += moreBytes;
    };
    bodyBytes(request, maxBytes, hold).then(resolve, reject);
    intake.uploadBegan(abort);
    return promise.finally(() => intake.uploadEnded(abort));
  }

  private waitForRoom(request: Request, bytes: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.intake.wait((hasRoom) => {
        // The client has given up and may have written again. Running this write could overwrite the newer value.
        if (request.signal.aborted) return reject(new ApiError("outcome_unknown"));
        if (!hasRoom) return reject(new ApiError("limit", this.intake.refusal));
        this.begin(bytes);
        resolve();
      }, nodeLimits.maxIntakeWaitMs);
    });
  }

  private begin(bytes: number): void {
    this.workBytes = bytes;
    this.intake.begin(bytes);
  }

  private free(): void {
    this.intake.free(this.heldBytes);
    this.heldBytes = 0;
  }
}
