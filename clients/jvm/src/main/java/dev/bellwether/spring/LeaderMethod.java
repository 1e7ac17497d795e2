package dev.bellwether.spring;

import dev.bellwether.BellwetherException.Lost;
import dev.bellwether.Campaign;
import dev.bellwether.Work;
import java.time.Duration;
import java.util.concurrent.locks.ReentrantLock;

/** A {@link LeaderOnly} method of one bean. It keeps the calls apart, and knows whether they get their work done. */
final class LeaderMethod {
    /** Fewer exceptions in a row can be a passing fault. {@code bellwether exec} allows its command as many. */
    private static final int FAILURES_MAX = 3;

    final String place;
    private final ReentrantLock running = new ReentrantLock();
    // Only the thread that has the lock writes these fields.
    private volatile Long begunAtNanos;
    private volatile int failures;

    LeaderMethod(String place) {
        this.place = place;
    }

    /** Returns why the call is skipped, or null if it has run. */
    String call(Campaign campaign, Work work) throws Exception {
        if (!running.tryLock()) {
            return "its last call is still running";
        }
        try {
            boolean hasRun = campaign.runIfLeader(hold -> {
                begunAtNanos = System.nanoTime();
                work.run(hold);
                failures = 0;
            });
            return hasRun ? null : "this process does not lead";
        } catch (Exception | Error failure) {
            failures = failure instanceof Lost ? failures : Math.min(failures + 1, FAILURES_MAX);
            throw failure;
        } finally {
            begunAtNanos = null;
            running.unlock();
        }
    }

    /** Returns why the work is not being done, or null if it is. */
    String fault(Duration hangsAfter) {
        Long begun = begunAtNanos;
        if (begun != null && Duration.ofNanos(System.nanoTime() - begun).compareTo(hangsAfter) > 0) {
            return place + " has not returned for " + hangsAfter.toSeconds()
                    + " s; restart this process if the call hangs, or else raise bellwether.hangs-after";
        }
        return failures < FAILURES_MAX ? null : place + " has thrown three times in a row; see its exceptions";
    }
}
