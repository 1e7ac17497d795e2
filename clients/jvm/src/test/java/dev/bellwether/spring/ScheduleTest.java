package dev.bellwether.spring;

import static org.assertj.core.api.Assertions.assertThat;

import dev.bellwether.Times;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.scheduling.support.CronExpression;

class ScheduleTest {
    private static final ZoneId OSLO = ZoneId.of("Europe/Oslo");

    private static Times at(Schedule schedule, Instant now) {
        return Times.of(schedule.jobAt("job", now));
    }

    @ParameterizedTest
    @ValueSource(
            strings = {
                "0 0 2 * * *",
                "0 30 2 * * MON-FRI",
                "0 */15 9-17 * * MON-FRI",
                "0 0 0 L * *",
                "0 0 8 ? * 5#2",
                "@hourly",
                "30 * * * * *",
                "*/10 * * * * *",
                "5,25,45 * * * * ?",
                "0 0 0 29 2 *"
            })
    void eachTimeOfSpringIsOneRunAndNoGapIsLate(String cron) {
        var schedule = Schedule.Cron.of(cron, OSLO);
        var spring = CronExpression.parse(cron);
        // Both are a few minutes before a change of daylight saving time.
        for (String start : List.of("2027-03-28T00:55:00Z", "2027-10-31T00:55:00Z")) {
            var due = spring.next(Instant.parse(start).atZone(OSLO));
            for (int i = 0; i < 400; i++, due = spring.next(due)) {
                var slot = due.toInstant();
                var next = spring.next(due).toInstant();
                var times = at(schedule, slot);
                assertThat(times.slot()).isEqualTo(slot);
                assertThat(at(schedule, slot.minusMillis(900))).isEqualTo(times);
                assertThat(at(schedule, slot.plus(times.every().dividedBy(2)))).isEqualTo(times);
                assertThat(times.lateAt()).isAfter(next);
            }
        }
    }

    @Test
    void aRateHasOneRunInEachPeriodAndIsNotLateAfterARollout() {
        var hourly = Schedule.periods(Duration.ofHours(1), false);
        var noon = Instant.parse("2027-01-01T12:00:00Z");
        var times = at(hourly, noon);
        assertThat(at(hourly, noon.plusSeconds(3599))).isEqualTo(times);
        assertThat(at(hourly, noon.plusSeconds(3600)).slot())
                .isAfter(noon.plus(times.every().dividedBy(2)));
        assertThat(times.lateAt()).isEqualTo(noon.plusSeconds(7200));
    }
}
