package dev.bellwether;

import dev.bellwether.BellwetherException.Lost;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Optional;
import java.util.function.Supplier;

/** The life of one hold: acquire it, renew it while the work runs, and release it. */
abstract class Claim {
    /** After a pause of the JVM the work is interrupted late, so it gets this time before it counts as slow. */
    private static final Duration TIME_TO_REACT = Duration.ofMillis(250);

    enum Outcome {
        SKIPPED,
        SUCCEEDED,
        FAILED,
        /** The application has interrupted the caller's thread. */
        CANCELLED,
        /** The hold ended before the work returned. */
        ENDED
    }

    /** The failure is null if there is nothing to throw. */
    record Result(Outcome outcome, Exception failure) {
        void throwFailure() throws Exception {
            if (failure != null) {
                throw failure;
            }
        }
    }

    final Log log;
    /** See {@link Campaign#watch}. */
    volatile Supplier<String> fault = () -> null;

    Claim(Log log) {
        this.log = log;
    }

    /** Returns nothing if the work is skipped. */
    abstract Optional<Hold> acquire() throws InterruptedException;

    /**
     * Renews until a refusal is final. It goes on after a loss, so that work that stops slowly still keeps others out.
     */
    abstract void keep(Hold hold) throws InterruptedException;

    abstract void release(Outcome outcome) throws InterruptedException;

    String adviceForSlowWork() {
        return "make it stop sooner, or fence its writes";
    }

    /** Throws only if the work has not started. */
    final Result run(Work work) throws InterruptedException {
        Optional<Hold> hold;
        try {
            hold = acquire();
        } catch (InterruptedException cancelled) {
            // The sidecar may have granted the request that was interrupted.
            Threads.uninterruptibly(() -> release(Outcome.CANCELLED));
            throw cancelled;
        }
        return hold.map(it -> runAndRelease(it, work)).orElse(new Result(Outcome.SKIPPED, null));
    }

    private Result runAndRelease(Hold hold, Work work) {
        var threads = new ArrayList<Thread>();
        // This result stays after an Error.
        var result = new Result(Outcome.FAILED, null);
        try {
            threads.add(Threads.start("renewal", () -> keep(hold)));
            threads.add(Threads.start("expiry", () -> watch(hold)));
            result = resultOf(hold, work);
            return result;
        } finally {
            threads.forEach(Threads::stop);
            var outcome = result.outcome();
            Threads.uninterruptibly(() -> release(outcome));
        }
    }

    private Result resultOf(Hold hold, Work work) {
        Exception failure = null;
        boolean wasValid;
        try {
            hold.run(work);
        } catch (Exception thrown) {
            failure = thrown;
        } finally {
            wasValid = hold.stop();
            Threads.uninterruptibly(hold::awaitWorkers);
        }
        // Work that returns with its interrupt pending may have stopped early, so it has not succeeded.
        if (Thread.currentThread().isInterrupted() || !(failure instanceof Lost) && isInterrupt(failure)) {
            return new Result(Outcome.CANCELLED, failure == null ? new InterruptedException() : failure);
        }
        var loss = hold.loss();
        var ofWork = loss.isPresent() && failure instanceof Lost ? failure.getCause() : failure;
        if (ofWork != null && !isInterrupt(ofWork)) {
            log.warn("the work has failed: " + ofWork);
        }
        if (!wasValid || loss.isPresent()) {
            return new Result(Outcome.ENDED, new Lost(loss.orElse("the hold has ended"), ofWork));
        }
        return new Result(failure == null ? Outcome.SUCCEEDED : Outcome.FAILED, failure);
    }

    /** Code that may throw no checked exception wraps it. */
    private static boolean isInterrupt(Throwable failure) {
        return failure instanceof InterruptedException
                || failure != null && failure.getCause() instanceof InterruptedException;
    }

    /** Interrupts the work on time, even while a renewal hangs. */
    private void watch(Hold hold) throws InterruptedException {
        try {
            hold.awaitLoss();
        } finally {
            hold.loss().ifPresent(log::warn);
        }
        Deadline.after(TIME_TO_REACT).sleep();
        while (!hold.expiry().hasPassed()) {
            hold.expiry().sleep();
        }
        log.warn("the work has not returned in time, and another process may start; " + adviceForSlowWork());
    }
}
