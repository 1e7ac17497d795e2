// A scheduled job. Every process calls it when it is due, and it runs in one of them.
import { once } from "bellwether-client";

const report = once("nightly-report", { schedule: "0 2 * * *", timezone: "UTC" }, async () => {
  console.log("the report runs here");
});

await report(); // In an application, give the function to your scheduler.
