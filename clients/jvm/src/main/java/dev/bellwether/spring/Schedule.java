package dev.bellwether.spring;

import dev.bellwether.Job;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.stream.Stream;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.support.CronExpression;
import org.springframework.util.Assert;

/** Finds the scheduled time that a call belongs to. Spring does not pass it to the method. */
interface Schedule {
    /** The sidecar accepts no shorter interval, because the clocks of two machines can differ by seconds. */
    Duration GAP_MIN = Duration.ofSeconds(10);
    /** Only the fake runs such a job, and it ignores the interval. */
    Schedule DISABLED = (name, now) -> Job.every(name, GAP_MIN);

    Job jobAt(String name, Instant now);

    static Schedule of(Timing timing) {
        if (!timing.period.isNegative()) {
            return periods(timing.period, timing.isDelay);
        } else if (Scheduled.CRON_DISABLED.equals(timing.cron)) {
            return DISABLED;
        }
        Assert.hasText(timing.cron, "it has no times that the replicas share; use cron, fixedRate or fixedDelay");
        var expression = Cron.of(timing.cron, timing.zone.get()).expression();
        // The scheduler, and so its zone, may not exist yet.
        return (name, now) -> new Cron(expression, timing.zone.get()).jobAt(name, now);
    }

    private static void checkGap(Duration gap) {
        Assert.isTrue(
                gap.compareTo(GAP_MIN) >= 0, "its runs are less than 10 seconds apart; replace @Once with @LeaderOnly");
    }

    /** Each replica counts a rate or a delay from its own start, so the periods that they share count from 1970. */
    static Schedule periods(Duration period, boolean isDelay) {
        checkGap(period);
        // After a rollout, a run early in one period can be followed by one late in the next. A job is late after
        // one and a half intervals, which this interval makes two periods.
        var interval = period.multipliedBy(4).dividedBy(3);
        return (name, now) -> {
            long millis = now.toEpochMilli();
            var job = Job.every(name, interval).at(Instant.ofEpochMilli(millis - millis % period.toMillis()));
            // The same replica is the first in each period. If it always failed, no other would get to do the work.
            return isDelay ? job.retryFailedWithoutWaiting() : job;
        };
    }

    record Cron(CronExpression expression, ZoneId zone) implements Schedule {
        /** The scheduler fires early if the clock was set back. The sidecar allows as much for a crontab. */
        private static final long EARLY_SECONDS_MAX = 10;
        /**
         * Only the field for seconds makes gaps below a minute, and one minute has room for six that are long enough.
         */
        private static final int GAPS_TO_CHECK = 7;

        static Cron of(String text, ZoneId zone) {
            var cron = new Cron(CronExpression.parse(text), zone);
            boolean runsEveryMinute = text.strip().matches("\\S+( +([*?]|\\*/1|0/1)){5}");
            var times = Stream.iterate(cron.after(Instant.now()), cron::after).limit(GAPS_TO_CHECK);
            var gaps = times.map(time -> Duration.between(time, cron.after(time)))
                    .distinct()
                    .sorted()
                    .toList();
            checkGap(gaps.getFirst());
            Assert.isTrue(
                    gaps.getFirst().toMinutes() > 0 || runsEveryMinute && gaps.size() == 1,
                    "it runs several times a minute with uneven gaps, so the longer gaps would count as delays; "
                            + "make the gaps equal or at least a minute long, or replace @Once with @LeaderOnly");
            return cron;
        }

        @Override
        public Job jobAt(String name, Instant now) {
            var next = after(now);
            var last = before(next);
            long gap = Math.min(
                    Duration.between(last, next).toSeconds(),
                    Duration.between(next, after(next)).toSeconds());
            var slot = now.plusSeconds(Math.min(EARLY_SECONDS_MAX, gap / 10)).isBefore(next) ? last : next;
            return Job.between(name, before(slot), slot, after(slot));
        }

        private Instant after(Instant time) {
            var next = expression.next(time.atZone(zone));
            Assert.notNull(next, "its cron expression is never due; correct it, or disable it with \"-\"");
            return next.toInstant();
        }

        /** Spring computes only forwards, so the search begins ever further back. */
        private Instant before(Instant slot) {
            var found = slot;
            for (long seconds = 1; !found.isBefore(slot); seconds *= 2) {
                found = after(slot.minusSeconds(seconds));
            }
            for (var next = after(found); next.isBefore(slot); next = after(next)) {
                found = next;
            }
            return found;
        }
    }
}
