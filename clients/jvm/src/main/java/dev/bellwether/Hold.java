package dev.bellwether;

import dev.bellwether.BellwetherException.Lost;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * The leadership or job run that this process has acquired. Once a hold has ended, it never becomes valid again. Any
 * thread may use it.
 *
 * <p>A loss ends the hold and interrupts the work. A planned stop of the leader's sidecar also ends the hold, but
 * interrupts the work only when the sidecar can wait no longer.
 */
public final class Hold {
    private static final ThreadLocal<Hold> CURRENT = new ThreadLocal<>();

    private enum State {
        VALID,
        /** Running work may finish, and no new work starts. */
        STOPPING,
        LOST
    }

    private final long epoch;
    private final long term;

    private final Object lock = new Object();
    private final List<Thread> workers = new ArrayList<>();
    private State state = State.VALID;
    private String loss;
    private Deadline expiry;
    private Duration timeToStop;
    /** The expiry for which the hold was lost, or null. Renewals after the loss do not move it. */
    private Deadline missedExpiry;

    Hold(long epoch, long term, Grant grant) {
        this.epoch = epoch;
        this.term = term;
        expiry = grant.expiry();
        timeToStop = grant.quarter();
    }

    /**
     * Returns the hold under which this thread works.
     *
     * @throws IllegalStateException if there is none
     */
    public static Hold current() {
        var hold = CURRENT.get();
        if (hold == null) {
            throw new IllegalStateException(
                    "this thread has no hold; call an annotated method through its Spring bean, and use Hold.run on"
                            + " threads of your own");
        }
        return hold;
    }

    /** Returns the sidecar's {@code --epoch}, or 0 for a job. Compare it before the term. */
    public long epoch() {
        return epoch;
    }

    /** Returns the fencing token. For a job, it is the scheduled time in Unix seconds. */
    public long term() {
        return term;
    }

    /** Says whether another action may start. It reads the clock, so it is right even after a pause of the JVM. */
    public boolean isValid() {
        return state() == State.VALID;
    }

    /** Returns the time until the hold expires unless it is renewed, or zero if it has ended. */
    public Duration remaining() {
        return isValid() ? expiry().remaining() : Duration.ZERO;
    }

    /** Sleeps for this time, but returns true as soon as the hold has ended. */
    public boolean await(Duration time) throws InterruptedException {
        var end = Deadline.after(time);
        synchronized (lock) {
            try {
                while (isValid() && !end.hasPassed()) {
                    end.waitOn(lock);
                }
            } catch (InterruptedException interrupt) {
                if (state != State.LOST) {
                    throw interrupt;
                }
                Thread.currentThread().interrupt();
            }
            return !isValid();
        }
    }

    /**
     * Runs a part of the work on this thread. A loss interrupts it, and the hold is released only after it has
     * returned.
     *
     * @return false, without running the work, if the hold has ended
     * @throws Lost if the hold is lost before the work returns
     */
    public boolean run(Work work) throws Exception {
        if (!enter()) {
            return false;
        }
        var outer = CURRENT.get();
        CURRENT.set(this);
        Exception failure = null;
        boolean isLost;
        try {
            work.run(this);
        } catch (Exception thrown) {
            failure = thrown;
        } finally {
            CURRENT.set(outer);
            isLost = leave();
        }
        if (isLost) {
            // The interrupt that was just cleared may also have been meant for the enclosing work.
            if (outer != null && outer.loss().isPresent()) {
                Thread.currentThread().interrupt();
            }
            throw failure instanceof Lost lost ? lost : new Lost(loss, failure);
        }
        if (failure != null) {
            throw failure;
        }
        return true;
    }

    private boolean enter() {
        synchronized (lock) {
            // A nested call belongs to running work, which must never go on with one of its parts skipped.
            boolean isNested = workers.contains(Thread.currentThread());
            if (isNested && state() == State.LOST) {
                throw new Lost(loss, null);
            }
            return (isNested || isValid()) && workers.add(Thread.currentThread());
        }
    }

    /** Returns whether the hold is lost. It then clears the interrupt, which must not reach the thread's next task. */
    private boolean leave() {
        synchronized (lock) {
            boolean isLost = state() == State.LOST;
            workers.remove(Thread.currentThread());
            lock.notifyAll();
            if (isLost) {
                Thread.interrupted();
            }
            return isLost;
        }
    }

    private State state() {
        synchronized (lock) {
            if (state != State.LOST && lostAt().hasPassed()) {
                missedExpiry = state == State.VALID ? expiry : null;
                lose(
                        state == State.VALID
                                ? "it was not renewed in time; the sidecar or its store was away, or the JVM was"
                                        + " paused; to survive that, raise a job's ttl, or for leadership the sidecar's"
                                        + " --answer-validity"
                                : "the sidecar no longer waits for the work");
            }
            return state;
        }
    }

    private Deadline lostAt() {
        return new Deadline(expiry.nanos() - timeToStop.toNanos());
    }

    /**
     * Says whether the other hold is only what is left of this expired one, which a sidecar without its store goes on
     * granting. Without the margin, a faster request would look like a renewal.
     */
    boolean hasRemainder(Hold other) {
        synchronized (lock) {
            return missedExpiry != null
                    && other.epoch == epoch
                    && other.term == term
                    && other.expiry().nanos() - missedExpiry.nanos() <= timeToStop.toNanos();
        }
    }

    boolean hasExpiredFor(Duration time) {
        synchronized (lock) {
            return missedExpiry != null && missedExpiry.plus(time).hasPassed();
        }
    }

    Optional<String> loss() {
        return state() == State.LOST ? Optional.of(loss) : Optional.empty();
    }

    Deadline expiry() {
        synchronized (lock) {
            return expiry;
        }
    }

    void extend(Grant grant) {
        synchronized (lock) {
            // Reading the state first keeps a late renewal from reviving the hold.
            if (state() != State.LOST && grant.quarter().compareTo(timeToStop) > 0) {
                timeToStop = grant.quarter();
                // Only this can bring the loss forward. A later expiry is found when the earlier one has passed.
                lock.notifyAll();
            }
            expiry = expiry.orLater(grant.expiry());
        }
    }

    /** Returns whether the hold was valid until now. */
    boolean stop() {
        synchronized (lock) {
            boolean wasValid = isValid();
            if (wasValid) {
                state = State.STOPPING;
                lock.notifyAll();
            }
            return wasValid;
        }
    }

    void lose(String reason) {
        synchronized (lock) {
            if (state != State.LOST) {
                state = State.LOST;
                loss = "the hold is lost: " + reason;
                workers.forEach(Thread::interrupt);
                lock.notifyAll();
            }
        }
    }

    void awaitLoss() throws InterruptedException {
        synchronized (lock) {
            while (state() != State.LOST) {
                lostAt().waitOn(lock);
            }
        }
    }

    void awaitWorkers() throws InterruptedException {
        synchronized (lock) {
            while (!workers.isEmpty()) {
                lock.wait();
            }
        }
    }
}
