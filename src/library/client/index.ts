// The public interface of the `mufakat` package.
export type { CallOptions, CloseOptions, RequestOptions, TraceHook } from "./caller.ts";
export type { Clock } from "./clock.ts";
export type { Cluster } from "./cluster.ts";
export { connect, type ConnectOptions } from "./connect.ts";
export { connectPublisher, type PublisherOptions, type PublishingClient } from "./connect-publisher.ts";
export type { ConnectionState } from "./connection-watch.ts";
export { MufakatError } from "./errors.ts";
export type { FileContents } from "./file-contents.ts";
export { RawJson } from "./json.ts";
export type { Input, OperationName, Output } from "./operations.ts";
export type { Transport } from "./transport.ts";
export type {
  ClaimOptions,
  Election,
  HandlerOptions,
  Held,
  HoldOptions,
  Leader,
  Lock,
  LockOptions,
  LockSet,
  PermitOptions,
  Permits,
  Semaphore,
} from "./locks/types.ts";
export type { DeadLetter, Queue, QueueSettings, QueueStats, QueueWorkerInfo, ScheduleOptions } from "./queue.ts";
export type { BatchDelivery, WorkBatchOptions } from "./queue/batches.ts";
export type { Job } from "./queue/delivery.ts";
export type { Drained, DrainOptions } from "./queue/drain.ts";
export type { BatchMessage, MessageOptions, Published } from "./queue/messages.ts";
export { DeadLetterError, RetryLaterError } from "./queue/failures.ts";
export type { PushOptions, PushStatus } from "./queue/push.ts";
export { handlePush, type PushedJob, type PushedOptions } from "./push/handle.ts";
export type { Worker, WorkerHealth, WorkOptions } from "./queue/worker-types.ts";
export type {
  AddedFlow,
  AddedJob,
  JobBulkOptions,
  JobBulkResult,
  JobChangeOptions,
  JobChild,
  JobErrorGroup,
  JobFilter,
  JobHistoryStep,
  JobInfo,
  JobQueue,
  JobQueueStats,
  JobQueueSummary,
  JobRef,
  JobResultOptions,
  JobScheduler,
  JobSearchOptions,
  JobState,
} from "./job-queue/types.ts";
export type { BatchJob, FlowChild, FlowJob, JobOptions, JobSchedulerOptions } from "./job-queue/job-options.ts";
export type { BatchEvent, PublishedEvent, SubscribeOptions, Topic, TopicSettings, TopicStats } from "./topic.ts";
export type { Gap, Listener, ListenOptions, TopicEvent } from "./topic/listener.ts";
export type { Store, StoreEntry, StoreListOptions, StoreStats } from "./store.ts";
export type { StoreChange, StoreListener, StoreListenOptions } from "./store/listener.ts";
export type { StoreDeleteOptions, StoreIncrementOptions, StoreSetOptions } from "./store/operations.ts";
export type { Acknowledgeable, Committed, Transaction, TransactionOptions } from "./store/transaction.ts";
export type { CacheDeleteOptions, CacheEntry, CacheKey, CacheSetOptions } from "./cache.ts";
export type { NearCacheOptions, NearCacheStats } from "./near-cache.ts";
export type { Loader } from "./cache/fill.ts";
export type { FailOpenOptions, LoadOptions } from "./cache/loads.ts";
export type {
  CacheNamespace,
  MarkOptions,
  NamespaceLoadOptions,
  NamespaceReadOptions,
  NamespaceSetOptions,
} from "./namespace.ts";
export type { TaggedLoader, Tags } from "./namespace/tagged-load.ts";
export type { RateDecision, RateLimit, RateLimitOptions, TakeOptions } from "./rate-limit.ts";
export type { Ledger, ReceiptOptions, SubmitOptions, UncertifiedOptions } from "./ledger.ts";
export type { Certificate, Genesis } from "./ledger/certificate.ts";
export type { Identity } from "./ledger/identities.ts";
export { type Confirmation, type LedgerEntry, type Receipt, verifyReceipt } from "./ledger/receipt.ts";
