import type { Plants } from "./plant.ts";
import { answerPlants } from "./plants/answers.ts";
import { cachePlants } from "./plants/caches.ts";
import { checkpointPlants } from "./plants/checkpoints.ts";
import { configurationPlants } from "./plants/configurations.ts";
import { durabilityPlants } from "./plants/durability.ts";
import { electionPlants } from "./plants/elections.ts";
import { jobPlants } from "./plants/jobs.ts";
import { leaseTimePlants } from "./plants/lease-time.ts";
import { ledgerPlants } from "./plants/ledger.ts";
import { lockPlants } from "./plants/locks.ts";
import { memberPlants } from "./plants/members.ts";
import { queuePlants } from "./plants/queues.ts";
import { readPlants } from "./plants/reads.ts";
import { repairPlants } from "./plants/repair.ts";
import { replicaPlants } from "./plants/replicas.ts";
import { replicationPlants } from "./plants/replication.ts";
import { requestPlants } from "./plants/requests.ts";
import { snapshotPlants } from "./plants/snapshots.ts";
import { storePlants } from "./plants/stores.ts";

/** All planted faults, by name. */
export const plants: Plants = {
  ...durabilityPlants,
  ...repairPlants,
  ...electionPlants,
  ...replicationPlants,
  ...memberPlants,
  ...readPlants,
  ...replicaPlants,
  ...configurationPlants,
  ...leaseTimePlants,
  ...lockPlants,
  ...queuePlants,
  ...jobPlants,
  ...storePlants,
  ...cachePlants,
  ...ledgerPlants,
  ...answerPlants,
  ...requestPlants,
  ...snapshotPlants,
  ...checkpointPlants,
};
