package dev.bellwether.spring;

import dev.bellwether.Hold;
import dev.bellwether.Job;
import dev.bellwether.Sidecar;
import dev.bellwether.Work;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.util.ReflectionUtils;

/**
 * One scheduled time of a {@link Once} method. A thread of its own talks to the sidecar, because Spring's scheduler has
 * only one. If the decision is quick, the method runs in the scheduler's call. Otherwise it becomes a new task there.
 */
final class ScheduledRun {
    private static final Log LOG = LogFactory.getLog("dev.bellwether");
    /** Short methods ahead in the scheduler's queue can finish, and the shortest schedule still misses no run. */
    private static final Duration QUEUE_WAIT = Duration.ofSeconds(5);

    private enum State {
        /** The scheduler's thread waits for the decision. */
        AWAITED,
        /** The scheduler's thread has gone on without a decision. */
        DEFERRED,
        DECIDED
    }

    private final Job job;
    private final Work method;
    private final Executor scheduler;
    private final Thread thread;
    private final AtomicReference<State> state = new AtomicReference<>(State.AWAITED);
    /** What the scheduler's thread has to do: run the method, throw, or nothing. */
    private final CompletableFuture<Runnable> decision = new CompletableFuture<>();

    ScheduledRun(Sidecar sidecar, Job job, Work method, Executor scheduler) {
        this.job = job;
        this.method = method;
        this.scheduler = scheduler;
        thread = new Thread(() -> request(sidecar), "bellwether-job");
        thread.setDaemon(true);
        thread.start();
    }

    private void request(Sidecar sidecar) {
        try {
            sidecar.once(job, this::runOnScheduler);
        } catch (Exception failure) {
            // A failure of the method comes after the decision, and has already reached the scheduler.
            if (failure instanceof RuntimeException unchecked) {
                decide(() -> {
                    throw unchecked;
                });
            }
        } finally {
            state.set(State.DECIDED);
            decision.complete(() -> {});
        }
    }

    private void runOnScheduler(Hold hold) throws Exception {
        var result = new CompletableFuture<Void>();
        decide(() -> {
            try {
                hold.run(method);
                result.complete(null);
            } catch (Exception | Error failure) {
                result.completeExceptionally(failure);
                ReflectionUtils.rethrowRuntimeException(failure);
            }
        });
        try {
            result.get();
        } catch (ExecutionException failure) {
            throw failure.getCause() instanceof Exception cause ? cause : failure;
        }
    }

    private void decide(Runnable task) {
        var before = state.getAndSet(State.DECIDED);
        decision.complete(task);
        if (before == State.DEFERRED) {
            runLate(task);
        }
    }

    /**
     * No other replica can get a run that was granted here, so it also starts if the scheduler is busy or has stopped.
     */
    private void runLate(Runnable task) {
        var isOnScheduler = new CompletableFuture<Boolean>();
        try {
            scheduler.execute(() -> {
                if (isOnScheduler.complete(true)) {
                    task.run();
                }
            });
        } catch (RuntimeException rejected) {
            isOnScheduler.complete(false);
        }
        if (!isOnScheduler
                .completeOnTimeout(false, QUEUE_WAIT.toMillis(), TimeUnit.MILLISECONDS)
                .join()) {
            LOG.warn(job + ": the scheduler is busy or has stopped, so this late call uses a thread of its own");
            try {
                task.run();
            } catch (RuntimeException failure) {
                LOG.error(job + ": the call has failed", failure);
            }
        }
    }

    /** Runs the method on this thread if the run is granted within the given time. */
    void runOrDefer(Duration wait) throws InterruptedException {
        awaitDecision(wait);
        if (!state.compareAndSet(State.AWAITED, State.DEFERRED)) {
            decision.join().run();
            // The next call of the method would be skipped if it came before the end of this run is recorded.
            TimeUnit.MILLISECONDS.timedJoin(thread, wait.toMillis());
        }
    }

    /** Cancels the request unless it is decided within the given time. */
    void cancelAfter(Duration wait) {
        awaitDecision(wait);
        if (state.get() != State.DECIDED) {
            thread.interrupt();
        }
    }

    private void awaitDecision(Duration wait) {
        decision.copy()
                .completeOnTimeout(null, wait.toMillis(), TimeUnit.MILLISECONDS)
                .join();
    }

    void awaitEnd() throws InterruptedException {
        thread.join();
    }

    boolean isDeferred() {
        return state.get() == State.DEFERRED;
    }

    boolean hasEnded() {
        return !thread.isAlive();
    }

    @Override
    public String toString() {
        return job.toString();
    }
}
