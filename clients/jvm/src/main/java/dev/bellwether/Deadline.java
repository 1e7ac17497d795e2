package dev.bellwether;

import java.time.Duration;
import java.util.concurrent.TimeUnit;

/** A time on the monotonic clock. */
record Deadline(long nanos) {
    static Deadline after(Duration time) {
        return new Deadline(System.nanoTime()).plus(time);
    }

    /** The sum may overflow, because only differences are used. */
    Deadline plus(Duration time) {
        return new Deadline(nanos + TimeUnit.NANOSECONDS.convert(time));
    }

    Deadline orLater(Deadline other) {
        return other.nanos - nanos > 0 ? other : this;
    }

    Duration remaining() {
        return Duration.ofNanos(Math.max(0, nanos - System.nanoTime()));
    }

    boolean hasPassed() {
        return remaining().isZero();
    }

    void sleep() throws InterruptedException {
        TimeUnit.NANOSECONDS.sleep(remaining().toNanos());
    }

    void waitOn(Object monitor) throws InterruptedException {
        TimeUnit.NANOSECONDS.timedWait(monitor, remaining().toNanos());
    }
}
