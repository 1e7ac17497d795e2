package dev.bellwether;

import dev.bellwether.BellwetherException.Lost;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** Leadership that a thread of the library acquires and keeps, for work that comes and goes. Any thread may use it. */
public final class Campaign implements AutoCloseable {
    /** A wrong setting of the sidecar takes a person to correct, so a quicker retry would not help. */
    private static final Duration RETRY_PAUSE = Duration.ofSeconds(10);
    /** The request that releases the leadership times out sooner. */
    private static final Duration TIME_TO_RELEASE = Duration.ofSeconds(2);

    private final Object lock = new Object();
    private final Claim claim;
    private final Duration stopWithin;
    private final Supplier<Deadline> expectedBy;
    private final Thread thread;
    private volatile Hold hold;
    private volatile boolean isClosed;

    /** Until {@code expectedBy}, work waits for the leadership instead of being skipped. */
    Campaign(Claim claim, Duration stopWithin, Supplier<Deadline> expectedBy, Runnable onEnd) {
        this.claim = claim;
        this.stopWithin = stopWithin;
        this.expectedBy = expectedBy;
        thread = Threads.start("campaign", () -> {
            try {
                // A loss clears the interrupt of close.
                while (!isClosed) {
                    leadOnce();
                }
            } finally {
                onEnd.run();
            }
        });
    }

    private void leadOnce() throws InterruptedException {
        try {
            claim.run(acquired -> {
                synchronized (lock) {
                    hold = acquired;
                    lock.notifyAll();
                }
                acquired.await(ChronoUnit.FOREVER.getDuration());
            });
        } catch (RuntimeException | OutOfMemoryError failure) {
            // No caller would learn that this thread has ended.
            claim.log.warn("this process cannot lead, and will try again: " + failure);
            Thread.sleep(RETRY_PAUSE.toMillis());
        }
    }

    /**
     * Runs the work on this thread if this process leads. An exception of the work is passed on, and does not end the
     * leadership.
     *
     * @return whether the work has run
     * @throws Lost if leadership is lost before the work returns
     */
    public boolean runIfLeader(Work work) throws Exception {
        var deadline = expectedBy.get();
        synchronized (lock) {
            while (!isClosed && (hold == null || !hold.isValid()) && !deadline.hasPassed()) {
                deadline.waitOn(lock);
            }
        }
        return hold != null && hold.run(work);
    }

    /**
     * Makes a fault of the work visible without ending the leadership. While this process leads and has a fault, the
     * library logs that once a minute and reports it to the sidecar, whose alert then fires.
     *
     * @param fault returns why the work is not being done, or null if it is. It is called before each renewal, so it
     *     must not block.
     */
    public void watch(Supplier<String> fault) {
        claim.fault = fault;
    }

    /**
     * Lets another replica take over once the running work has returned. It waits for that no longer than about
     * {@code stopWithin}, because work that calls {@link System#exit} would block a shutdown hook forever.
     */
    @Override
    public void close() {
        isClosed = true;
        thread.interrupt();
        var deadline = Deadline.after(stopWithin).plus(TIME_TO_RELEASE);
        Threads.uninterruptibly(() ->
                TimeUnit.NANOSECONDS.timedJoin(thread, deadline.remaining().toNanos()));
        if (thread.isAlive()) {
            claim.log.warn(
                    "the shutdown goes on although the work still runs, and no other process leads until it ends; "
                            + "make it stop sooner, or raise stopWithin");
        }
    }
}
