/** A producer in CommonJS, with dotenv and without NestJS. */
import "dotenv/config";
import { Queue } from "bullmq";

const mails = new Queue("mails", { connection: { url: process.env.REDIS_URL } });
void mails.add(process.argv[2], {}).then(() => mails.close());
