package dev.bellwether;

import dev.bellwether.BellwetherException.Busy;
import dev.bellwether.BellwetherException.Lost;
import dev.bellwether.BellwetherException.Setting;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/** The protocol of {@code /once}, for one run. */
final class JobClaim extends Claim {
    /** Each request reaches the store. */
    static final Duration RETRY_PAUSE = Duration.ofMillis(500);
    /** {@code bellwether once} waits as long for a store that is down. */
    private static final Duration START_WITHIN_MIN = Duration.ofMinutes(1);
    /** Every release of the sidecar begins its refusal like this while the run of an earlier time is going. */
    private static final String STILL_RUNNING = "the last run is still running";

    private final Requests requests;
    private final Job job;
    private final Map<String, String> id =
            new HashMap<>(Map.of("run", UUID.randomUUID().toString()));
    private final Map<String, String> parameters;
    /** The last text of each field that was logged. Renewals repeat them. */
    private final Map<String, String> logged = new HashMap<>();

    private Grant grant;

    JobClaim(Requests requests, Job job) {
        super(requests.log);
        this.requests = requests;
        this.job = job;
        parameters = new HashMap<>(job.parameters);
        // With a fixed time, a retry cannot become the next run. Only the sidecar knows the last run of an interval.
        if (job.repeats != Job.Repeats.ANY || parameters.containsKey("schedule")) {
            parameters.putIfAbsent(
                    "slot", Instant.now().truncatedTo(ChronoUnit.SECONDS).toString());
        }
    }

    @Override
    Optional<Hold> acquire() throws InterruptedException {
        // After a replica has died, the sidecar needs one ttl to be sure of that.
        var deadline =
                Deadline.after(START_WITHIN_MIN).orLater(Deadline.after(job.ttl).plus(job.ttl));
        return requests.retry(deadline, RETRY_PAUSE, this::tryAcquire);
    }

    private Optional<Hold> tryAcquire() throws IOException, InterruptedException {
        var response = post();
        if (response.status() != 200) {
            checkSkip(response);
            return Optional.empty();
        }
        id.putIfAbsent("by", response.text("by"));
        parameters.putIfAbsent("slot", response.text("slot"));
        if (!grant.isUsable()) {
            throw new IOException("the response came too late for the job's ttl");
        }
        log.debug("the run for " + response.text("slot") + " starts here");
        return Optional.of(new Hold(0, Instant.parse(response.text("slot")).getEpochSecond(), grant));
    }

    /** Throws if a skip would hide that the work is not done. */
    private void checkSkip(Response refusal) throws IOException {
        String why = refusal.text("error");
        boolean isRetry = job.repeats == Job.Repeats.FAILED;
        if (isRetry && refusal.has("ask_again_in_ms")) {
            throw new IOException(why); // The other run may be dead.
        } else if (job.repeats == Job.Repeats.ANY || isRetry && why.startsWith(STILL_RUNNING)) {
            throw new Busy(job + " cannot run now: " + why);
        } else if (isRetry && refusal.text("state").equals("lost")) {
            throw new Lost(why + "; retryFailed repeats no lost run, so check what it has done, and use again", null);
        } else if (refusal.text("trouble").matches("failed|lost")) {
            log.warn("the call is skipped, but the run has not succeeded: " + why);
        } else {
            log.debug("the call is skipped: " + why);
        }
    }

    @Override
    void keep(Hold hold) throws InterruptedException {
        while (true) {
            grant.renewal().sleep();
            try {
                var response = post();
                requests.succeeded();
                if (response.status() != 200) {
                    hold.lose(response.text("error"));
                    return;
                }
                hold.extend(grant);
            } catch (IOException | Setting failure) {
                requests.failed(failure);
                Thread.sleep(RETRY_PAUSE.toMillis());
            }
        }
    }

    private Response post() throws IOException, InterruptedException {
        var query = new HashMap<>(parameters);
        query.putAll(id);
        query.put("ttl", job.ttl.toMillis() + "ms");
        if (grant == null && job.repeats != Job.Repeats.NONE) {
            query.put(job.repeats == Job.Repeats.ANY ? "again" : "retry_failed", "true");
        }
        var response = requests.send("POST /once/" + job.name, query, Requests.TIMEOUT, it -> it.has("yours"));
        for (String field : List.of("report", "warning")) {
            String text = response.text(field);
            if (!text.isEmpty() && !text.equals(logged.put(field, text))) {
                log.warn(text);
            }
        }
        if (response.status() == 200) {
            grant = new Grant(response.sent(), job.ttl);
        } else if (response.status() != 409) {
            // The sidecar and its store work, and only have to see whether the last run goes on.
            if (response.has("ask_again_in_ms")) {
                requests.succeeded();
            }
            throw new IOException(response.text("error"));
        }
        return response;
    }

    /** Retries for one ttl, because a run without an end counts as lost. A cancelled run is lost anyway. */
    @Override
    void release(Outcome outcome) throws InterruptedException {
        var query = new HashMap<>(id);
        if (outcome == Outcome.SUCCEEDED || outcome == Outcome.FAILED) {
            query.put("exit_code", outcome == Outcome.SUCCEEDED ? "0" : "1");
        }
        // After a 409, an earlier request has arrived, or the run belongs to another process.
        Requests.Attempt<Response> end = () -> requests.send(
                "POST /once/" + job.name + "/end",
                query,
                Requests.TIMEOUT,
                it -> it.status() == 200 || it.status() == 409);
        try {
            if (outcome == Outcome.CANCELLED) {
                log.warn(grant == null ? "the call was interrupted before the run began" : "the run was interrupted");
                end.run();
            } else {
                requests.retry(Deadline.after(job.ttl), RETRY_PAUSE, end);
            }
        } catch (IOException | BellwetherException failure) {
            if (grant != null) {
                log.warn("the end of the run is not recorded, so it will count as lost: " + failure.getMessage());
            }
        }
    }
}
