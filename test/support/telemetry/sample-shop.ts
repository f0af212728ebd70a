/** The mail queue of a shop, worked by real BullMQ workers. */
import type { Job, JobsOptions, Worker } from "bullmq";
import type { BullmqApp } from "../jobs/bullmq-app.ts";

const ROOT = new URL("../../../", import.meta.url).pathname;
const NAMES = ["receipt", "welcome", "shipping-notice", "password-reset"];
const PEOPLE = ["ayu", "budi", "citra", "dewi", "eko", "fitri", "gilang", "hana", "indra", "joko", "kartika"];

export const MISTYPED = { address: "sari.wijaya@example,com", corrected: "sari.wijaya@example.com" };

export interface Mail {
  readonly to: string;
  readonly customer: { readonly id: number; readonly locale: string };
  readonly order: { readonly number: number; readonly items: readonly object[] };
}

export function mail(number: number, to = `${PEOPLE[number % PEOPLE.length]}${number}@example.com`) {
  const items = Array.from({ length: 1 + (number % 3) }, (_, at) => ({
    sku: `SKU-${(7 * number + at) % 9_000}`,
    quantity: 1 + at,
    price: 12_500 * (1 + ((number + at) % 9)),
  }));
  const data: Mail = {
    to,
    customer: { id: 10_000 + number, locale: number % 4 === 0 ? "en" : "id" },
    order: { number: 500_000 + number, items },
  };
  return { name: NAMES[number % NAMES.length]!, data, opts: { attempts: 2 } satisfies JobsOptions };
}

/** @param isDown whether the mail server refuses this mail for now */
export function sendMail(job: Job<Mail>, isDown: boolean): { message_id: string } {
  const { to, customer } = job.data;
  if (to.includes(",")) throw new Error(`Invalid recipient address: ${to}`);
  if (isDown) throw new Error(`SMTP 421: too many connections from ${40_000 + (customer.id % 9_000)}, try again later`);
  if (customer.id % 397 === 0) throw new Error(`550 Mailbox unavailable: ${to}`);
  if (customer.id % 1_009 === 0) throw new TypeError("Cannot read properties of undefined (reading 'street')");
  return { message_id: `<${job.id}@shop.example.com>` };
}

export function mailWorker(app: BullmqApp, isDown: (mail: Mail) => boolean, name = "mailer-1"): Worker {
  const processor = async (job: Job<Mail>) => {
    if (job.data.to.includes(",")) await job.log(`Rendering ${job.name} for ${job.data.to}`);
    try {
      return sendMail(job, isDown(job.data));
    } catch (error) {
      // The manual's pictures show these traces.
      if (error instanceof Error && error.stack !== undefined)
        error.stack = error.stack.replaceAll(ROOT, "/srv/shop/").replaceAll(/test\/support\S+\//g, "");
      throw error;
    }
  };
  return app.worker(processor, { concurrency: 50, name });
}
