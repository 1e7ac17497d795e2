import dev.bellwether.Job;
import dev.bellwether.Sidecar;

/** A scheduled job. Every replica calls it when it is due, and one runs it. */
class Once {
    public static void main(String[] arguments) throws Exception {
        var job = Job.cron("nightly-report", "0 2 * * *", "UTC");
        new Sidecar().once(job, hold -> System.out.println("the report runs here"));
    }
}
