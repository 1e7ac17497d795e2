package dev.bellwether.spring;

import dev.bellwether.BellwetherException.Lost;
import dev.bellwether.Campaign;
import dev.bellwether.Hold;
import dev.bellwether.Work;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;

/** A {@link LeaderOnly} method of one bean. It keeps the calls apart, and knows whether they get their work done. */
final class LeaderMethod {
    /** Fewer exceptions in a row can be a passing fault. {@code bellwether exec} allows its command as many. */
    private static final int FAILURES_MAX = 3;

    private final String place;
    private final List<Timing> timings;
    private final ReentrantLock running = new ReentrantLock();
    private volatile Instant due;
    private volatile int failures;

    LeaderMethod(String place, List<Timing> timings) {
        this.place = place;
        this.timings = timings;
        expectNextCall();
    }

    void expectNextCall() {
        due = Collections.min(timings.stream().map(Timing::nextCall).toList());
    }

    /** Returns why the call is skipped, or null if it has run. */
    String call(Campaign campaign, Work work) throws Exception {
        var whySkipped = new AtomicReference<>("this process does not lead");
        if (!campaign.runIfLeader(
                hold -> whySkipped.set(runAlone(work, hold) ? null : "its last call is still running"))) {
            expectNextCall();
        }
        return whySkipped.get();
    }

    private boolean runAlone(Work work, Hold hold) throws Exception {
        if (!running.tryLock()) {
            return false;
        }
        try {
            expectNextCall();
            work.run(hold);
            failures = 0;
            return true;
        } catch (Exception | Error failure) {
            failures = failure instanceof Lost ? failures : Math.min(failures + 1, FAILURES_MAX);
            throw failure;
        } finally {
            running.unlock();
            expectNextCall();
        }
    }

    /** Returns why the work is not being done, or null if it is. */
    String fault(Duration hangsAfter) {
        if (Instant.now().getEpochSecond() - due.getEpochSecond() > hangsAfter.toSeconds()) {
            return place + " has been due since " + due
                    + "; its last call hangs, or other methods occupy the scheduler; restart this process, or raise"
                    + " bellwether.hangs-after or the scheduler's pool size";
        }
        return failures < FAILURES_MAX ? null : place + " has thrown three times in a row; see its exceptions";
    }
}
