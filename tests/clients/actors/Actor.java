import dev.bellwether.BellwetherException;
import dev.bellwether.FakeSidecar;
import dev.bellwether.Hold;
import dev.bellwether.Job;
import dev.bellwether.Sidecar;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** Uses the JVM library as the scenarios in tests/clients tell it to, and prints what happens. */
class Actor {
    /** The scenarios find two holders by these lines, so they must be much closer together than a response is long. */
    static final Duration VALID_EVERY = Duration.ofMillis(20);

    static final Map<String, String> options = new HashMap<>();
    static final BlockingQueue<String> results = new LinkedBlockingQueue<>();
    static volatile boolean ignores;
    static volatile boolean isCancelled;
    static volatile boolean stays;
    static FakeSidecar fake;

    static void say(Instant at, String event) {
        System.out.println(ChronoUnit.MICROS.between(Instant.EPOCH, at) + " " + event);
    }

    static Duration millis(String option) {
        return Duration.ofMillis(Long.parseLong(options.get(option)));
    }

    static void obey(Thread caller) {
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(order -> {
            switch (order) {
                case "end", "fail" -> results.add(order);
                case "ignore", "heed" -> ignores = order.equals("ignore");
                case "cancel" -> {
                    isCancelled = true;
                    caller.interrupt();
                }
                case "stay" -> stays = true;
                case "refuse" -> fake.refuse();
                case "take_away" -> fake.takeAway();
                case "grant" -> fake.grant();
                default -> throw new IllegalArgumentException(order);
            }
        });
        System.exit(0);
    }

    static void work(Hold hold) throws Exception {
        say(Instant.now(), "start " + hold.term() + " 0");
        for (boolean isTold = false; !isTold || ignores; ) {
            var now = Instant.now();
            // After a cancellation the hold lasts until the work has returned.
            if (hold.isValid() && !isCancelled) {
                say(now, "valid 0");
            }
            String result = results.poll();
            if ("fail".equals(result)) {
                throw new Exception("the work failed");
            } else if (result != null) {
                return;
            }
            if (sleep(hold, isTold) && !isTold) {
                isTold = true;
                say(Instant.now(), "told 0");
            }
        }
        if (isCancelled) {
            throw new InterruptedException();
        }
    }

    /** Returns whether the work must stop. Only a leader can learn that without an interrupt, in a planned stop. */
    static boolean sleep(Hold hold, boolean isTold) {
        try {
            if (!isTold && !options.containsKey("name")) {
                return hold.await(VALID_EVERY);
            }
            Thread.sleep(VALID_EVERY.toMillis());
            return false;
        } catch (InterruptedException told) {
            return true;
        }
    }

    static boolean call(String kind) throws Exception {
        var sidecar = fake != null ? fake : new Sidecar(System.getenv("BELLWETHER_API"), millis("start_timeout_ms"));
        if (kind.equals("once")) {
            String name = options.get("name");
            var job = options.containsKey("schedule")
                    ? Job.cron(name, options.get("schedule"), options.get("timezone"))
                    : Job.every(name, millis("every_ms"));
            job = options.containsKey("retry_failed") ? job.retryFailed() : job;
            job = options.containsKey("again") ? job.again() : job;
            return sidecar.once(job.withTtl(millis("ttl_ms")), Actor::work);
        } else if (options.containsKey("stop_within_ms")) {
            sidecar.lead(millis("stop_within_ms"), Actor::work);
        } else {
            sidecar.lead(Actor::work);
        }
        return true;
    }

    public static void main(String[] arguments) throws InterruptedException {
        Pattern.compile("\"(\\w+)\":\"?([^\",}]*)")
                .matcher(arguments[1])
                .results()
                .forEach(it -> options.put(it.group(1), it.group(2)));
        fake = options.containsKey("double") ? new FakeSidecar() : null;
        if ("refuses".equals(options.get("double"))) {
            fake.refuse();
        }
        var caller = Thread.currentThread();
        var orders = new Thread(() -> obey(caller));
        orders.setDaemon(true);
        orders.start();
        say(Instant.now(), "asking");
        String end;
        try {
            end = call(arguments[0]) ? "returned" : "skipped";
        } catch (InterruptedException cancelled) {
            end = "cancelled";
        } catch (BellwetherException error) {
            end = "error " + error.getClass().getSimpleName().toLowerCase(Locale.ROOT) + " " + error.getMessage();
        } catch (Exception error) {
            end = "error work " + error.getMessage();
        }
        say(Instant.now(), end);
        if (fake != null && arguments[0].equals("once")) {
            say(
                    Instant.now(),
                    "runs "
                            + fake.runs(options.get("name")).stream()
                                    .map(it -> it.name().toLowerCase(Locale.ROOT))
                                    .collect(Collectors.joining(" ")));
        }
        if (stays) {
            orders.join();
        }
    }
}
