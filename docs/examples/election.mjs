import { connect } from "mufakat";

const cluster = connect();
const election = cluster.election("scheduler");

const term = await election.campaign("10.0.0.1:80");
const standby = election.campaign("10.0.0.2:80");
console.log((await election.leader()).value); // prints: 10.0.0.1:80

await term.release();
await standby;
console.log((await election.leader()).value); // prints: 10.0.0.2:80
await cluster.close();
