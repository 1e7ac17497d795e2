// Every process of every replica runs the scheduler node-cron, and each tick runs in one of them.
import { once } from "bellwether-client";
import cron from "node-cron";

const seconds = Number(process.env.TICK_SECONDS ?? 60);
if (60 % seconds !== 0)
  throw new Error(`TICK_SECONDS is ${seconds}, which gives uneven gaps; use 10, 15, 20, 30 or 60`);

// With a crontab line, give node-cron and once the same `schedule` and `timezone`, in place of `every`.
const tick = once("tick", { every: seconds * 1000 }, async (hold) => {
  console.log(`tick ${process.pid} ${hold.term}`);
});

// By default node-cron drops a tick that is one second late. After half of `every`, it would use up the next run.
cron.schedule(`*/${seconds} * * * * *`, tick, { missedExecutionTolerance: (seconds * 1000) / 3 });
// Without it, a signal would cut a run short, and the run would count as lost. Close your server here too.
for (const signal of ["SIGTERM", "SIGINT"]) process.once(signal, () => cron.shutdown());
