package dev.bellwether.spring;

import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.time.temporal.ChronoUnit;
import java.util.Collections;
import java.util.List;
import java.util.function.Supplier;
import org.springframework.format.annotation.DurationFormat;
import org.springframework.format.datetime.standard.DurationFormatterUtils;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.support.CronExpression;
import org.springframework.util.StringUtils;
import org.springframework.util.StringValueResolver;

/** One {@code @Scheduled} annotation, read as Spring reads it. As there, a duration that is not set is negative. */
final class Timing {
    final String cron;
    final Supplier<ZoneId> zone;
    /** The fixed rate or the fixed delay. */
    final Duration period;

    final boolean isDelay;
    private final Instant firstCall;

    Timing(Scheduled scheduled, StringValueResolver placeholders, Supplier<ZoneId> zoneOfScheduler) {
        var unit = scheduled.timeUnit().toChronoUnit();
        var rate =
                durationOf(placeholders.resolveStringValue(scheduled.fixedRateString()), scheduled.fixedRate(), unit);
        isDelay = rate.isNegative();
        period = isDelay
                ? durationOf(
                        placeholders.resolveStringValue(scheduled.fixedDelayString()), scheduled.fixedDelay(), unit)
                : rate;
        var initialDelay = durationOf(
                placeholders.resolveStringValue(scheduled.initialDelayString()), scheduled.initialDelay(), unit);
        firstCall = Instant.now().plus(initialDelay);
        cron = placeholders.resolveStringValue(scheduled.cron());
        String name = StringUtils.hasText(cron) ? placeholders.resolveStringValue(scheduled.zone()) : "";
        zone = StringUtils.hasText(name) ? StringUtils.parseTimeZoneString(name)::toZoneId : zoneOfScheduler;
    }

    private static Duration durationOf(String text, long number, ChronoUnit unit) {
        return StringUtils.hasText(text)
                ? DurationFormatterUtils.detectAndParse(text, DurationFormat.Unit.fromChronoUnit(unit))
                : Duration.of(number, unit);
    }

    /** Returns when the next call is due at the latest, if one begins or ends now. */
    Instant nextCall() {
        if (!period.isNegative()) {
            return Collections.max(List.of(Instant.now().plus(period), firstCall));
        }
        var next = CronExpression.isValidExpression(cron)
                ? CronExpression.parse(cron).next(ZonedDateTime.now(zone.get()))
                : null;
        return next == null ? Instant.MAX : next.toInstant();
    }
}
