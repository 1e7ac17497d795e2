// Work that only the leader does, in one of its processes. It stops when the hold ends, and starts again in the next.
import { setTimeout as sleep } from "node:timers/promises";
import { leadership } from "bellwether-client";

await leadership(async (hold) => {
  while (hold.valid()) {
    console.log("one piece of work");
    await sleep(100, undefined, { signal: hold.signal });
  }
});
