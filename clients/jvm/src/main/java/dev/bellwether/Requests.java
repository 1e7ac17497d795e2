package dev.bellwether;

import dev.bellwether.BellwetherException.Setting;
import dev.bellwether.BellwetherException.Unavailable;
import java.io.IOException;
import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.Map;
import java.util.function.Predicate;

/** The requests of one call: which failures are worth a retry, for how long, and when they are logged. */
final class Requests {
    /** The sidecar gives itself this long for a request, not counting the wait of a long poll. */
    static final Duration TIMEOUT = Duration.ofSeconds(5);
    /** A restart of the sidecar is quicker, and needs no warning. */
    private static final Duration WARN_AFTER = Duration.ofSeconds(1);
    /** An outage stays visible in a log without filling it. */
    private static final Duration WARN_EVERY = Duration.ofMinutes(1);

    interface Attempt<T> {
        T run() throws IOException, InterruptedException;
    }

    final Log log;
    private final Endpoint endpoint;
    private final Deadline startDeadline;
    /** Null while requests succeed. */
    private Deadline nextWarning;

    Requests(Endpoint endpoint, Duration startTimeout, Log log) {
        this.endpoint = endpoint;
        this.log = log;
        startDeadline = Deadline.after(startTimeout);
    }

    /** Returns an expected response. A retry may help after an {@link IOException}, but not after a {@link Setting}. */
    Response send(String route, Map<String, String> query, Duration timeout, Predicate<Response> isExpected)
            throws IOException, InterruptedException {
        var response = endpoint.send(route, query, timeout);
        if (isExpected.test(response)) {
            endpoint.hasResponded = true;
            return response;
        }
        String error = response.text("error");
        if (!error.isEmpty() && response.status() >= 500) {
            endpoint.hasResponded = true;
            throw new IOException(error);
        }
        if (!error.isEmpty() && (response.status() == 400 || response.status() == 403)) {
            throw new Setting("the sidecar at " + endpoint + " refuses the request: " + error);
        }
        throw endpoint.notASidecar("it has the status " + response.status() + " and an unknown body");
    }

    /** Repeats the attempt until the deadline, or until the start timeout if the sidecar has never responded. */
    <T> T retry(Deadline deadline, Duration pause, Attempt<T> attempt) throws InterruptedException {
        while (true) {
            try {
                T result = attempt.run();
                succeeded();
                return result;
            } catch (IOException failure) {
                if ((endpoint.hasResponded ? deadline : startDeadline).hasPassed()) {
                    throw new Unavailable(describe(failure));
                }
                failed(failure);
                Thread.sleep(pause.toMillis());
            }
        }
    }

    String address() {
        return endpoint.toString();
    }

    void succeeded() {
        nextWarning = null;
    }

    void failed(Exception failure) {
        if (nextWarning == null) {
            // A request that has timed out has been failing for seconds.
            nextWarning = Deadline.after(failure instanceof SocketTimeoutException ? Duration.ZERO : WARN_AFTER);
        }
        if (nextWarning.hasPassed()) {
            nextWarning = Deadline.after(WARN_EVERY);
            log.warn("retrying, because " + describe(failure));
        }
    }

    private String describe(Exception failure) {
        if (failure instanceof BellwetherException) {
            return failure.getMessage();
        }
        String fix = endpoint.hasResponded ? "" : "; start the sidecar, or set BELLWETHER_API to its address";
        return "requests to the sidecar at " + endpoint + " fail: " + failure + fix;
    }
}
