package dev.bellwether;

import dev.bellwether.BellwetherException.Setting;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** The name and schedule of a job, which must be the same on all replicas. It is immutable. */
public final class Job {
    /** A run outlasts a restart of the sidecar, or an election in the store. */
    private static final Duration TTL_DEFAULT = Duration.ofSeconds(30);

    // These are the sidecar's limits. They are checked here too, so that a mistake does not wait until the job is due.
    private static final Pattern NAME = Pattern.compile("[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?");
    private static final Duration INTERVAL_MIN = Duration.ofSeconds(10);
    private static final Duration INTERVAL_MAX = Duration.ofDays(366);
    private static final Duration TTL_MIN = Duration.ofSeconds(2);
    private static final Duration TTL_MAX = Duration.ofHours(1);
    /** What an error calls each field of a crontab, and the pattern of its values. */
    private static final String[][] FIELDS = {
        {"minute (0-59)", "[1-5]?\\d"},
        {"hour (0-23)", "1?\\d|2[0-3]"},
        {"day of month (1-31)", "[1-9]|[12]\\d|3[01]"},
        {"month (1-12 or jan-dec)", "[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec"},
        {"weekday (0-7 or sun-sat, but 7 for sun at the end of a range)", "[0-7]|sun|mon|tue|wed|thu|fri|sat"}
    };

    enum Repeats {
        NONE,
        FAILED,
        FAILED_WITHOUT_WAITING,
        ANY
    }

    final String name;
    /** The parameters that tell the sidecar which code and which scheduled time a call belongs to. */
    final Map<String, String> parameters;

    final Duration ttl;
    final Repeats repeats;

    private Job(String name, Map<String, String> parameters, Duration ttl, Repeats repeats) {
        require(
                NAME.matcher(name).matches(),
                name,
                "the name is not valid; use up to 63 of a-z, 0-9, - and _, with a letter or digit at both ends");
        require(
                ttl.compareTo(TTL_MIN) >= 0 && ttl.compareTo(TTL_MAX) <= 0,
                name,
                "the ttl is out of range; use 2 s to 1 h");
        this.name = name;
        this.parameters = parameters;
        this.ttl = ttl;
        this.repeats = repeats;
    }

    /**
     * Describes a job by the five fields of a crontab or a name such as {@code @daily}, in a time zone such as
     * {@code Europe/Oslo}. A call belongs to the most recent scheduled time.
     */
    public static Job cron(String name, String schedule, String timezone) {
        if (!schedule.strip().matches("(?i)@(hourly|daily|midnight|weekly|monthly|yearly|annually)")) {
            checkFields(name, schedule.strip().toLowerCase(Locale.ROOT).split("(?U)\\s+"));
        }
        // The JVM may lack names that the sidecar knows, so only the form is checked.
        require(timezone.matches("[A-Za-z][\\w+/-]*"), name, "the time zone is no name; use one such as Europe/Oslo");
        return new Job(
                name,
                Map.of("schedule", schedule, "timezone", timezone, "command_hash", hashOfCaller()),
                TTL_DEFAULT,
                Repeats.NONE);
    }

    private static void checkFields(String name, String[] fields) {
        require(
                fields.length == FIELDS.length,
                name,
                "the schedule is not valid; use five fields such as \"0 2 * * *\", or @hourly, @daily, @weekly,"
                        + " @monthly or @yearly");
        for (int at = 0; at < fields.length; at++) {
            String item = "V|(\\*|V-V)(/0*[1-9]\\d*)?".replace("V", "0*(" + FIELDS[at][1] + ")");
            require(
                    !fields[at].contains("-sun")
                            && Stream.of(fields[at].split(",", -1)).allMatch(it -> it.matches(item)),
                    name,
                    "the schedule has a wrong " + FIELDS[at][0]
                            + "; use the forms 1,3 or 1-5/2 or */2, without L, W, # and ?");
        }
    }

    /** Describes a job by its usual interval. A call is a new run if half of the interval has passed since the last. */
    public static Job every(String name, Duration interval) {
        require(
                interval.compareTo(INTERVAL_MIN) >= 0 && interval.compareTo(INTERVAL_MAX) <= 0,
                name,
                "the interval is out of range; use 10 s to 366 days");
        return new Job(
                name,
                Map.of("every", interval.toMillis() + "ms", "command_hash", hashOfCaller()),
                TTL_DEFAULT,
                Repeats.NONE);
    }

    /** Describes one run by its scheduled time and those before and after it, for a scheduler that computes them. */
    public static Job between(String name, Instant previous, Instant slot, Instant next) {
        var gap = Stream.of(Duration.between(previous, slot), Duration.between(slot, next), INTERVAL_MAX)
                .min(Duration::compareTo)
                .orElseThrow();
        var job = every(name, gap).at(slot);
        // They tell the sidecar that a weekend is no delay. It accepts them only if they are a minute away.
        return gap.toMinutes() < 1 ? job : job.with("previous_slot", previous).with("next_slot", next);
    }

    /** Names the scheduled time, so that a late call still counts for the right run. */
    public Job at(Instant slot) {
        return with("slot", slot);
    }

    /** Sets how long a run lasts without a renewal, by default 30 seconds. The work itself may take longer. */
    public Job withTtl(Duration ttl) {
        return new Job(name, parameters, ttl, repeats);
    }

    /** Lets a call repeat a run that has failed, for a scheduler that retries. */
    public Job retryFailed() {
        return new Job(name, parameters, ttl, Repeats.FAILED);
    }

    /** Works like {@link #retryFailed}, but a call is skipped unless the run has already failed. */
    public Job retryFailedWithoutWaiting() {
        return new Job(name, parameters, ttl, Repeats.FAILED_WITHOUT_WAITING);
    }

    /** Repeats the last run, however it has ended. Use it for one call on one replica, never in a scheduler. */
    public Job again() {
        return new Job(name, parameters, ttl, Repeats.ANY);
    }

    /** With this, the sidecar warns if two places in the code describe a job with the same name. */
    private static String hashOfCaller() {
        var caller = StackWalker.getInstance()
                .walk(frames -> frames.dropWhile(it -> it.getClassName().equals(Job.class.getName()))
                        .findFirst())
                .orElseThrow();
        return "%02x".formatted((caller.getClassName().hashCode() + caller.getLineNumber()) & 0xff);
    }

    private Job with(String parameter, Instant time) {
        var more = new HashMap<>(parameters);
        more.put(parameter, time.toString());
        return new Job(name, more, ttl, repeats);
    }

    private static void require(boolean isValid, String name, String problem) {
        if (!isValid) {
            throw new Setting("job \"" + name + "\": " + problem);
        }
    }

    @Override
    public String toString() {
        return "job " + name;
    }
}
