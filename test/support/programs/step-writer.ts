/**
 * This process writes to a checkpoint database until it is killed or the disk is full. Step n writes n to three rows
 * and prints n once they are durable.
 */
import { SqliteCheckpoints } from "../../../src/node/io/sqlite/checkpoints.ts";
import { isNoRoom } from "../../../src/core/wal/errors.ts";

const [directory = "", name = ""] = process.argv.slice(2);
try {
  const rows = new SqliteCheckpoints(directory).open(name);
  for (let step = 1; ; step++) {
    const bytes = new Uint8Array(20_000).fill(step % 256);
    for (const id of [1, 2, 3]) rows.put("piece", id, bytes);
    rows.remove("outline", step - 1);
    rows.put("outline", step, bytes);
    rows.commit((error) => {
      if (error !== undefined) throw error;
      console.log(step);
    });
  }
} catch (error) {
  if (!(error instanceof Error) || !isNoRoom(error)) throw error;
  console.log("no room");
}
