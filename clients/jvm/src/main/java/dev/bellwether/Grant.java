package dev.bellwether;

import java.time.Duration;

/** The time for which one response keeps all other processes out. */
record Grant(Deadline start, Duration validity) {
    /** The first renewal comes after a quarter, and the last quarter is the work's time to stop. */
    Duration quarter() {
        return Duration.ofNanos(validity.toNanos() / 4);
    }

    Deadline renewal() {
        return start.plus(quarter());
    }

    Deadline expiry() {
        return start.plus(validity);
    }

    boolean isUsable() {
        return expiry().remaining().compareTo(quarter()) > 0;
    }
}
