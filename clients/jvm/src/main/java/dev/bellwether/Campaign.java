package dev.bellwether;

import dev.bellwether.BellwetherException.Lost;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.function.Supplier;

/** Leadership that a thread of the library acquires and keeps, for work that comes and goes. Any thread may use it. */
public final class Campaign implements AutoCloseable {
    /** A wrong setting of the sidecar takes a person to correct, so a quicker retry would not help. */
    private static final Duration RETRY_PAUSE = Duration.ofSeconds(10);

    private final Object lock = new Object();
    private final Supplier<Deadline> expectedBy;
    private final Thread thread;
    private volatile Hold hold;
    private volatile boolean isClosed;

    /** Until {@code expectedBy}, work waits for the leadership instead of being skipped. */
    Campaign(Claim claim, Supplier<Deadline> expectedBy, Runnable onEnd) {
        this.expectedBy = expectedBy;
        thread = Threads.start("campaign", () -> {
            try {
                // A loss clears the interrupt of close.
                while (!isClosed) {
                    leadOnce(claim);
                }
            } finally {
                onEnd.run();
            }
        });
    }

    private void leadOnce(Claim claim) throws InterruptedException {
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

    /** Waits for running work, and then lets another replica take over. Do not call it from that work. */
    @Override
    public void close() {
        isClosed = true;
        Threads.stop(thread);
    }
}
