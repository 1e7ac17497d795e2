// Work for each tenant, spread over all processes of all replicas.
import { shardOf, shards } from "bellwether-client";

// All processes must use the same number.
const SHARDS = 16;
// At most so many rounds run at a time, and so need a connection to the database.
const ROUNDS = 4;
// In place of your database.
const tenants = Array.from({ length: 40 }, (_, number) => `tenant-${number}`);

const stopping = new AbortController();
process.once("SIGTERM", () => stopping.abort());

// One round for one shard. The next one starts after a second.
await shards("tenants", { of: SHARDS, maxConcurrent: ROUNDS, signal: stopping.signal }, (hold) => {
  for (const tenant of tenants) {
    if (hold.valid() && shardOf(tenant, SHARDS) === hold.index) console.log(`${tenant} ${process.pid} ${hold.term}`);
  }
}).catch((error) => {
  if (error !== stopping.signal.reason) throw error;
});
