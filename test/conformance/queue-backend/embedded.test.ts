import { localQueues } from "../../support/queues/local-queues.ts";
import { describeQueues } from "./describe-queues.ts";

describeQueues({ name: "embedded queues", open: async () => localQueues() });
