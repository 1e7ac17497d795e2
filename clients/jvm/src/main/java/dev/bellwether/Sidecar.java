package dev.bellwether;

import dev.bellwether.BellwetherException.Lost;
import dev.bellwether.BellwetherException.Setting;
import dev.bellwether.BellwetherException.Unavailable;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;

/**
 * Runs work in one process among all replicas, with the help of the Bellwether sidecar of this replica. Create one for
 * your application. Any thread may use it.
 *
 * <p>Work runs on the caller's thread. To cancel a call, interrupt that thread.
 */
public sealed class Sidecar permits FakeSidecar {
    /** The containers of a pod start within seconds of each other. */
    private static final Duration START_TIMEOUT_DEFAULT = Duration.ofSeconds(10);
    /** This is also the default grace period of a pod. */
    private static final Duration STOP_WITHIN_DEFAULT = Duration.ofSeconds(30);
    /** The sidecar accepts no more. */
    private static final Duration STOP_WITHIN_MAX = Duration.ofHours(1);
    /** A new campaign gets this time for its first response, so that the leader does not skip its first work. */
    private static final Duration FIRST_RESPONSE = Duration.ofSeconds(1);

    private final Endpoint endpoint;
    private final Duration startTimeout;
    private final AtomicInteger candidates = new AtomicInteger();

    /** Uses the address in the environment variable {@code BELLWETHER_API}, or else {@code http://127.0.0.1:4040}. */
    public Sidecar() {
        this(System.getenv().getOrDefault("BELLWETHER_API", ""), START_TIMEOUT_DEFAULT);
    }

    /**
     * Uses the given address.
     *
     * @param api {@code http://host:port}, or an empty string for {@code http://127.0.0.1:4040}
     * @param startTimeout how long a call waits for a sidecar that has never responded
     */
    public Sidecar(String api, Duration startTimeout) {
        if (startTimeout.isNegative()) {
            throw new Setting("startTimeout is negative; use a time such as 10 s");
        }
        this.endpoint = new Endpoint(api.isEmpty() ? Endpoint.DEFAULT : api);
        this.startTimeout = startTimeout;
    }

    /**
     * Waits until this process leads, and runs the work. When the hold ends, the work must return, and it runs again
     * the next time this process leads. The call ends when the work returns or throws while its hold is valid. After an
     * exception, another replica takes over.
     *
     * @throws Unavailable if the sidecar has never responded
     */
    public void lead(Work work) throws Exception {
        lead(STOP_WITHIN_DEFAULT, work);
    }

    /**
     * Works like {@link #lead(Work)}.
     *
     * @param stopWithin how long a planned stop waits for the work, by default 30 seconds. The sidecar's
     *     {@code --drain-timeout} also limits the wait.
     */
    public void lead(Duration stopWithin, Work work) throws Exception {
        var claim = newCandidate(stopWithin, startTimeout);
        try {
            Claim.Result result;
            do {
                result = run(claim, work);
            } while (result.outcome() == Claim.Outcome.ENDED);
            result.throwFailure();
        } finally {
            candidates.decrementAndGet();
        }
    }

    /** Campaigns for leadership in the background, through any outage, until the result is closed. */
    public Campaign campaign() {
        return campaign(STOP_WITHIN_DEFAULT);
    }

    /** Works like {@link #campaign()}, with the {@code stopWithin} of {@link #lead(Duration, Work)}. */
    public Campaign campaign(Duration stopWithin) {
        var claim = newCandidate(stopWithin, ChronoUnit.FOREVER.getDuration());
        return new Campaign(claim, stopWithin, leadershipExpectedBy(), candidates::decrementAndGet);
    }

    /**
     * Runs the work, unless another process has this run of the job. Call it on every replica when the job is due.
     * During an outage, it retries for a minute or for twice the job's ttl, whichever is longer.
     *
     * @return whether the work has run here
     * @throws Lost if the run is lost before the work returns
     * @throws Unavailable if the outage has lasted longer
     */
    public boolean once(Job job, Work work) throws Exception {
        var result = run(jobClaim(new Requests(endpoint, startTimeout, new Log(job.toString())), job), work);
        result.throwFailure();
        return result.outcome() == Claim.Outcome.SUCCEEDED;
    }

    /**
     * Checks that the sidecar can read the records of jobs. Call it at startup, so that a wrong address or a missing
     * permission is noticed before the first job is due. It retries until the start timeout.
     *
     * @throws BellwetherException if the sidecar cannot
     */
    public void checkJobs() throws InterruptedException {
        var requests = new Requests(endpoint, startTimeout, new Log("jobs"));
        requests.retry(
                Deadline.after(startTimeout),
                JobClaim.RETRY_PAUSE,
                () -> requests.send("GET /once", Map.of(), Requests.TIMEOUT, it -> it.status() == 200));
    }

    private Claim newCandidate(Duration stopWithin, Duration timeout) {
        if (stopWithin.isNegative() || stopWithin.compareTo(STOP_WITHIN_MAX) > 0) {
            throw new Setting("stopWithin is out of range; use 0 to 1 h");
        }
        var log = new Log("leadership");
        if (candidates.incrementAndGet() > 1) {
            log.warn("this process campaigns twice, and only one of the two can lead; use one call of lead, one"
                    + " campaign, or only @LeaderOnly");
        }
        return leaderClaim(new Requests(endpoint, timeout, log), stopWithin);
    }

    /** Logs why a call ends, because an executor keeps the exception in a future that may never be read. */
    private static Claim.Result run(Claim claim, Work work) throws InterruptedException {
        try {
            return claim.run(Objects.requireNonNull(work, "work"));
        } catch (RuntimeException failure) {
            claim.log.warn("the call gives up: " + failure.getMessage());
            throw failure;
        }
    }

    Claim leaderClaim(Requests requests, Duration stopWithin) {
        return new LeaderClaim(requests, stopWithin);
    }

    Claim jobClaim(Requests requests, Job job) {
        return new JobClaim(requests, job);
    }

    Supplier<Deadline> leadershipExpectedBy() {
        var deadline = Deadline.after(FIRST_RESPONSE);
        return () -> deadline;
    }
}
