import { repeatWithCallbacks } from "../../clients/closed-loop.ts";
import { HttpClients } from "../../clients/http-clients.ts";
import type { HttpConnection, HttpReply } from "../../clients/http-connection.ts";
import type { Sample } from "../../rounds/workload.ts";
import { Zipf } from "./zipf.ts";

export const OUTSTANDING = 64;
const WRITES = 0.05;
const NUMBER = '"n":';
/** Pads a value to about 100 B. */
const NOTE = "x".repeat(80);

/** A key has one write in flight at a time, so the numbers of its writes give their order. */
interface Writes {
  confirmed: number;
  isInFlight: boolean;
}

type Operation = (connection: HttpConnection, key: number, done: () => void, failed: (error: Error) => void) => void;

/** A Zipf workload of 95 reads to 5 writes that counts stale reads. Each client connects to one process. */
export class Mix {
  private readonly writes: Writes[];
  private staleReads = 0;
  private runs = 0;

  private constructor(
    private readonly ports: readonly number[],
    keys: number,
  ) {
    this.writes = Array.from({ length: keys }, () => ({ confirmed: 0, isInFlight: false }));
  }

  /** Writes every key and reads it through every process, so that the runs measure a warm cache. */
  static async fill(ports: readonly number[], keys: number): Promise<Mix> {
    const mix = new Mix(ports, keys);
    await mix.forEachKey(ports, mix.write);
    for (const port of ports) await mix.forEachKey([port], mix.read);
    return mix;
  }

  async run(seconds: number): Promise<Sample> {
    this.staleReads = 0;
    const zipf = new Zipf(this.writes.length, this.runs++);
    using clients = await HttpClients.open(this.ports, OUTSTANDING);
    const rate = await repeatWithCallbacks(OUTSTANDING, seconds, (client, done, failed) => {
      const key = zipf.next();
      const operation = zipf.chance() < WRITES && this.writes[key]?.isInFlight === false ? this.write : this.read;
      operation(clients.at(client), key, done, failed);
    });
    return { ...rate, staleReads: this.staleReads };
  }

  private async forEachKey(ports: readonly number[], operation: Operation): Promise<void> {
    using clients = await HttpClients.open(ports, OUTSTANDING);
    await clients.share(
      this.writes.length,
      (connection, key) => new Promise<void>((resolve, reject) => operation(connection, key, resolve, reject)),
    );
  }

  private readonly write: Operation = (connection, key, done, failed) => {
    const writes = this.writes[key] as Writes;
    writes.isInFlight = true;
    const number = writes.confirmed + 1;
    const replied = ({ status, body }: HttpReply): void => {
      if (status !== 200) return failed(new Error(`a write was answered with ${status}: ${body}`));
      writes.isInFlight = false;
      writes.confirmed = number;
      done();
    };
    connection.send("POST", `/cache/k${key}`, `{"data":{"n":${number},"note":"${NOTE}"}}`, replied, failed);
  };

  private readonly read: Operation = (connection, key, done, failed) => {
    const before = this.writes[key]?.confirmed ?? 0;
    const replied = ({ status, body }: HttpReply): void => {
      if (status !== 200) return failed(new Error(`a read was answered with ${status}: ${body}`));
      if (parseInt(body.slice(body.indexOf(NUMBER) + NUMBER.length), 10) < before) this.staleReads++;
      done();
    };
    connection.send("GET", `/cache/k${key}`, "", replied, failed);
  };
}
