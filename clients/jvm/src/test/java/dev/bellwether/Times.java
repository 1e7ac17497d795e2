package dev.bellwether;

import java.time.Duration;
import java.time.Instant;
import java.util.Objects;
import java.util.stream.Stream;

/** What a job tells the sidecar about its schedule. */
public record Times(Instant slot, Duration every, Duration longestGap) {
    public static Times of(Job job) {
        var slot = Instant.parse(job.parameters.get("slot"));
        var every = Duration.ofMillis(Long.parseLong(job.parameters.get("every").replace("ms", "")));
        var gaps = Stream.of("previous_slot", "next_slot")
                .map(job.parameters::get)
                .filter(Objects::nonNull)
                .map(time -> Duration.between(slot, Instant.parse(time)).abs());
        return new Times(slot, every, gaps.max(Duration::compareTo).orElse(every));
    }

    /** When BellwetherJobLate fires if this run succeeds at once, and no other follows. */
    public Instant lateAt() {
        return slot.plus(longestGap.multipliedBy(3).dividedBy(2));
    }
}
