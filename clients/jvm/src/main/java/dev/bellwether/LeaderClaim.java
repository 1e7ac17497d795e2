package dev.bellwether;

import dev.bellwether.BellwetherException.Setting;
import java.io.IOException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/** The protocol of {@code /leader}. One object serves all holds of a call, one after the other. */
final class LeaderClaim extends Claim {
    /** A sidecar that hangs is noticed only after the wait of a long poll. */
    private static final Duration WAIT_MAX = Duration.ofSeconds(30);
    /** Responses get very short near the end of a lease. This limits the rate of renewals then. */
    private static final long WAIT_MILLIS_MIN = 10;
    /** It leaves several retries within the default validity of one second. */
    private static final Duration RETRY_PAUSE = Duration.ofMillis(100);
    /** Work that starts with a shorter response would have to stop at once. */
    private static final Duration VALIDITY_MIN = Duration.ofMillis(100);
    /** Leadership that is not released expires, so it is not worth a longer delay of the caller. */
    private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(1);
    /** The sidecar counts work that has lasted this long as healthy. */
    private static final Duration HEALTHY_AFTER = Duration.ofSeconds(5);
    /** Work that reacts to its interrupt has returned long before. */
    private static final Duration STUCK_AFTER = Duration.ofSeconds(5);
    /** The alert fires after five reports, so it ignores a fault that ends within four minutes. */
    private static final Duration REPORT_EVERY = Duration.ofMinutes(1);

    private final Requests requests;
    private final Duration stopWithin;
    private String owner;
    /** The version of the last response. While it is empty, the sidecar responds at once. */
    private String seen;

    private Grant grant;
    private Hold last;
    /** Null while this process waits to lead. */
    private Deadline healthyAt;

    private int shortHolds;
    private volatile boolean isPlannedStop;
    private Deadline nextReport = Deadline.after(Duration.ZERO);

    LeaderClaim(Requests requests, Duration stopWithin) {
        super(requests.log);
        this.requests = requests;
        this.stopWithin = stopWithin;
    }

    @Override
    Optional<Hold> acquire() throws InterruptedException {
        owner = UUID.randomUUID().toString();
        seen = "";
        isPlannedStop = false;
        healthyAt = null;
        Optional<Hold> hold;
        do {
            hold = requests.retry(Deadline.after(ChronoUnit.FOREVER.getDuration()), RETRY_PAUSE, this::tryAcquire);
        } while (hold.isEmpty());
        return hold;
    }

    private Optional<Hold> tryAcquire() throws IOException, InterruptedException {
        var response = poll(WAIT_MAX, Map.of());
        if (response.status() != 200) {
            // With this header, the sidecar had no room for the request to wait.
            if (response.hasRetryAfter()) {
                Thread.sleep(RETRY_PAUSE.toMillis());
            }
            return Optional.empty();
        }
        grant = response.grant("valid_for_ms");
        var hold = new Hold(response.number("epoch"), response.number("term"), grant);
        if (grant.validity().compareTo(VALIDITY_MIN) < 0
                || !grant.isUsable()
                || last != null && last.hasRemainder(hold)) {
            seen = ""; // A better response has the same version.
            throw new IOException("the response expires too soon; the store may be away, or this machine too busy");
        }
        healthyAt = Deadline.after(HEALTHY_AFTER);
        log.info("this process leads in term " + response.number("term"));
        last = hold;
        return Optional.of(hold);
    }

    /** Each renewal waits in the sidecar and not here, so that it learns of a step-down at once. */
    @Override
    void keep(Hold hold) throws InterruptedException {
        while (true) {
            try {
                var query = new HashMap<>(Map.of("stop_within", stopWithin.toMillis() + "ms"));
                // After a failed request, another replica may lead, and the report would not arrive.
                if (!seen.isEmpty() && logsFault(hold)) {
                    query.put("failing", "true");
                }
                var response = poll(grant.quarter(), query);
                requests.succeeded();
                if (response.status() == 200
                        && response.number("term") == hold.term()
                        && response.number("epoch") == hold.epoch()) {
                    grant = response.grant("valid_for_ms");
                } else if (response.number("stopping_for_ms") > 0) {
                    isPlannedStop = true;
                    hold.stop();
                    grant = response.grant("stopping_for_ms");
                } else {
                    hold.lose("this process no longer leads");
                    return;
                }
                hold.extend(grant);
                if (response.hasRetryAfter() || isPlannedStop) {
                    Thread.sleep(Math.max(
                            WAIT_MILLIS_MIN,
                            Math.min(RETRY_PAUSE.toMillis(), grant.quarter().toMillis())));
                }
            } catch (IOException | Setting failure) {
                requests.failed(failure);
                Thread.sleep(RETRY_PAUSE.toMillis());
            }
        }
    }

    private boolean logsFault(Hold hold) {
        String why = nextReport.hasPassed() ? faultOf(hold) : null;
        if (why != null) {
            nextReport = Deadline.after(REPORT_EVERY);
            // A log that blocks must not delay the renewal.
            Threads.start(
                    "report", () -> log.warn("the work is not being done, and no other replica takes it over: " + why));
        }
        return why != null;
    }

    private String faultOf(Hold hold) {
        try {
            return hold.hasExpiredFor(STUCK_AFTER)
                    ? "it still runs after the loss of its hold; restart this process if it hangs"
                    : fault.get();
        } catch (RuntimeException failure) {
            return failure.toString();
        }
    }

    private Response poll(Duration wait, Map<String, String> more) throws IOException, InterruptedException {
        var query = new HashMap<>(more);
        query.put("owner", owner);
        var timeout = Requests.TIMEOUT;
        if (!seen.isEmpty()) {
            long millis = Math.max(WAIT_MILLIS_MIN, Math.min(wait.toMillis(), WAIT_MAX.toMillis()));
            query.putAll(Map.of("seen", seen, "wait", millis + "ms"));
            timeout = timeout.plusMillis(millis);
        }
        seen = "";
        // A sidecar that does not know owners would respond with 200 to every process.
        var response = requests.send(
                "GET /leader", query, timeout, it -> it.text("owner").equals(owner) && it.has("version"));
        seen = response.text("version");
        return response;
    }

    /** Without an outcome, the sidecar assumes that no work is left, and remains the leader. */
    @Override
    void release(Outcome outcome) throws InterruptedException {
        // A JVM that pauses again and again gets nothing done. One short hold can be the sidecar's fault.
        shortHolds = outcome == Outcome.ENDED && !isPlannedStop && !healthyAt.hasPassed() ? shortHolds + 1 : 0;
        var query = new HashMap<>(Map.of("owner", owner));
        if (outcome == Outcome.CANCELLED) {
            query.put("outcome", "cancelled");
        } else if (outcome == Outcome.FAILED || shortHolds > 1) {
            query.put("outcome", "failed");
        }
        delete(query);
        if (healthyAt != null) {
            log.info("this process has stopped leading");
        }
        if (outcome == Outcome.SUCCEEDED) {
            var exit = Map.of("owner", owner, "exited", "true");
            ExitReports.add(requests.address(), () -> delete(exit));
        }
    }

    private void delete(Map<String, String> query) throws InterruptedException {
        try {
            requests.send("DELETE /leader", query, RELEASE_TIMEOUT, it -> it.status() < 300);
        } catch (IOException failure) {
            log.debug("the release has failed, so the last response has to expire: " + failure);
        } catch (Setting refusal) {
            log.warn("another replica may not take over, because " + refusal.getMessage());
        }
    }

    @Override
    String adviceForSlowWork() {
        return isPlannedStop || stopWithin.isZero()
                ? "make it stop sooner, or raise the shorter of stopWithin and the sidecar's --drain-timeout"
                : super.adviceForSlowWork();
    }
}
