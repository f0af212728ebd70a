// Appends an entry and verifies its receipt offline. MUFAKAT_GENESIS is the path of the cluster's genesis.json.
import { readFileSync } from "node:fs";
import { connect, verifyReceipt } from "mufakat";

const genesis = readFileSync(process.env.MUFAKAT_GENESIS ?? "genesis.json", "utf8");
const cluster = connect();
const receipt = await cluster.ledger.submit({ operation: "transfer", amount: 100 });
await cluster.close();

const entry = await verifyReceipt(receipt, genesis);
console.log(entry.text); // prints: {"operation":"transfer","amount":100}

receipt.operation.amount = 900;
await verifyReceipt(receipt, genesis).catch((error) => console.log(error.code)); // prints: bad_proof
