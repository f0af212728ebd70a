// A worker retries a message whose handler throws.
import { connect } from "mufakat";

const cluster = connect();
const mails = cluster.queue("welcome-mails");
await mails.configure({ maxDeliveries: 3, backoffMs: 100 });
await mails.publish({ to: "ani" });

function send(mail, delivery) {
  if (delivery.attempt === 1) throw new Error("the mail server is busy");
  console.log(`sent to ${mail.to} in attempt ${delivery.attempt}`);
}
const worker = mails.work(send, { onError: (error) => console.log(error.message), onCompleted: () => worker.stop() });
await worker.done;
// prints: the mail server is busy
// prints: sent to ani in attempt 2
await cluster.close();
