/** The clients with which the tests of releases reach a cluster: those of a release, or those of this version. */
import { withBackend, type Worker } from "bullmq";
import {
  backend,
  batchWorker,
  type BatchProcessor,
  type BatchWorkerOptions,
  moveJobs,
} from "../../../src/library/bullmq/index.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { type KeyPair, signed, sqsHeaders } from "../sqs/signer.ts";
import type { SqsReply } from "../sqs/sqs-requests.ts";
import { importFrom, type Release } from "./releases.ts";

export type Bullmq = ReturnType<typeof withBackend>;

export interface Library {
  readonly connect: typeof connect;
  /** BullMQ's classes, which keep their jobs in the cluster. */
  readonly bullmq: (cluster: Cluster) => Bullmq;
  readonly moveJobs: typeof moveJobs;
  batchWorker<Data>(
    cluster: Cluster,
    name: string,
    run: BatchProcessor<Data>,
    options: BatchWorkerOptions,
  ): Worker<Data>;
}

interface JobModule {
  readonly backend: typeof backend;
  readonly moveJobs: typeof moveJobs;
  readonly batchWorker: typeof batchWorker;
}

function libraryFrom(client: Pick<Library, "connect">, jobs: JobModule): Library {
  return {
    connect: client.connect,
    bullmq: (cluster) => withBackend(jobs.backend(cluster)),
    moveJobs: jobs.moveJobs,
    batchWorker: (cluster, name, run, options) => jobs.batchWorker(name, run, options, jobs.backend(cluster)),
  };
}

export const currentLibrary: Library = libraryFrom({ connect }, { backend, moveJobs, batchWorker });

export async function libraryOf(release: Release): Promise<Library> {
  const client = await importFrom<{ connect: typeof connect }>(release, "src/library/client/index.ts");
  const jobs = await importFrom<JobModule>(release, "src/library/bullmq/index.ts");
  return libraryFrom(client, jobs);
}

/** The fields that this version adds to the samples' replies. After a rollback, the nodes leave them out again. */
const UNRELEASED_FIELDS = ["version"];

/** A reply as plain JSON, with the fields that the nodes of the last release give too. */
export function releasedPart(reply: object): object {
  return JSON.parse(JSON.stringify(reply, (name, value) => (UNRELEASED_FIELDS.includes(name) ? undefined : value)));
}

/** @throws unless the action succeeds */
export type Sqs = (action: string, input: object) => Promise<Omit<SqsReply, "error"> & Pick<SqsReply, "Messages">>;

/** @param printed the output of `mufakat token env --json` */
export function keyPairOf(printed: string): KeyPair {
  const variables = JSON.parse(printed) as Record<"AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY", string>;
  return { accessKeyId: variables.AWS_ACCESS_KEY_ID, secretAccessKey: variables.AWS_SECRET_ACCESS_KEY };
}

/** Signs requests as an SDK does, and repeats those that a node refuses during an election. */
export function sqsAt(url: string, ca: string | undefined, keyPair: KeyPair): Sqs {
  return async (action, input) => {
    const body = JSON.stringify(input);
    for (let tries = 1; ; tries++) {
      const headers = signed(sqsHeaders(action, new URL(url).host, Date.now()), body, keyPair);
      const response = await fetch(url, { method: "POST", headers, body, tls: { ca }, keepalive: false });
      const text = await response.text();
      if (response.ok) return JSON.parse(text) as SqsReply;
      if (response.status !== 503 || tries === 100) throw new Error(`${action}: ${response.status} ${text}`);
      await Bun.sleep(100);
    }
  };
}
