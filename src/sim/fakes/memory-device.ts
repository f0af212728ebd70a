export interface MemoryDeviceOptions {
  /** If set, an I/O completes only in {@link MemoryDevice.pump}. Otherwise it completes before the call returns. */
  readonly delayed?: boolean;
  /** Called when an I/O is pending. The host then schedules a `pump`. */
  readonly onPending?: () => void;
}

interface PendingIo {
  readonly complete: () => void;
  /** The effect that the I/O may have although a crash interrupts it. */
  readonly despiteCrash: (() => void) | undefined;
}

/** The pending I/O, the free space and the planned failure of an in-memory store. */
export abstract class MemoryDevice {
  /** Free space, in bytes. */
  roomBytes = Number.POSITIVE_INFINITY;
  private readonly queue: PendingIo[] = [];
  private syncFailure: Error | undefined;

  constructor(private readonly options: MemoryDeviceOptions = {}) {}

  /** Number of pending I/Os. */
  get pending(): number {
    return this.queue.length;
  }

  /** Completes the oldest pending I/O. @returns false if there is none */
  pump(): boolean {
    const next = this.queue.shift();
    next?.complete();
    return next !== undefined;
  }

  /** @param error undefined cancels a planned failure */
  failNextSync(error: Error | undefined): void {
    this.syncFailure = error;
  }

  protected takeSyncFailure(): Error | undefined {
    const failure = this.syncFailure;
    this.syncFailure = undefined;
    return failure;
  }

  protected begin(complete: () => void, despiteCrash?: () => void): void {
    if (this.options.delayed !== true) {
      complete();
      return;
    }
    this.queue.push({ complete, despiteCrash });
    this.options.onPending?.();
  }

  /** Drops the pending I/O and the planned failure, as a crash does. @returns the dropped I/O */
  protected forgetPending(): PendingIo[] {
    this.syncFailure = undefined;
    return this.queue.splice(0);
  }
}
