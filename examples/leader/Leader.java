import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Duration;
import java.util.regex.Pattern;

/** Work that only the leader does. The sidecar says whether this replica leads. */
class Leader {
    static final String SIDECAR = System.getenv().getOrDefault("SIDECAR", "http://localhost:4040");
    static final HttpClient CLIENT = HttpClient.newHttpClient();
    static final Duration LONGEST_PIECE = Duration.ofMillis(50);
    // The request needs time too. A resignation waits this long.
    static final Duration VALID_FOR = LONGEST_PIECE.plusMillis(50);
    static final Duration ANSWER_VALIDITY = Duration.ofSeconds(1); // The sidecar's --answer-validity.

    static {
        if (VALID_FOR.compareTo(ANSWER_VALIDITY) > 0) {
            throw new IllegalStateException("a piece of work is too long for an answer: split it, or see docs/application.md#long-work");
        }
    }

    /** Whether this replica leads, and the sidecar's answer as JSON. */
    record Answer(boolean leads, String json) {
        /** One field. With a JSON library, use that instead. */
        String get(String field) {
            var matcher = Pattern.compile("\"" + field + "\":\"?([^\",}]*)").matcher(json);
            return matcher.find() ? matcher.group(1) : "";
        }
    }

    /** Without an answer this replica does not lead. */
    static Answer ask(String query, Duration timeout) throws InterruptedException {
        var request = HttpRequest.newBuilder(URI.create(SIDECAR + "/leader" + query)).timeout(timeout).build();
        try {
            var response = CLIENT.send(request, BodyHandlers.ofString());
            return new Answer(response.statusCode() == 200, response.body());
        } catch (IOException noAnswer) {
            return new Answer(false, "");
        }
    }

    /** How much time is left in which this replica surely leads. */
    static Duration leadsFor() throws InterruptedException {
        long sent = System.nanoTime();
        var answer = ask("?valid_for=" + VALID_FOR.toMillis() + "ms", Duration.ofSeconds(1));
        if (!answer.leads()) {
            return Duration.ZERO;
        }
        long validForMs = Long.parseLong(answer.get("valid_for_ms"));
        if (validForMs <= LONGEST_PIECE.toMillis()) {
            // Normal just before a lease ends. If it lasts, the sidecar's --answer-validity is too short.
            System.err.println("no work: the answer is valid for only " + validForMs + " ms");
        }
        return Duration.ofMillis(validForMs).minusNanos(System.nanoTime() - sent);
    }

    /** Asks before each piece of work, until the thread is interrupted. */
    static void work() {
        System.out.println("the work starts");
        try {
            while (true) {
                if (leadsFor().compareTo(LONGEST_PIECE) > 0) {
                    System.out.println("one piece of work");
                }
                Thread.sleep(100);
            }
        } catch (InterruptedException stopped) {
            System.out.println("the work stops");
        }
    }

    /** Starts the work when this replica becomes the leader, and stops it when it no longer leads. */
    static void follow() throws InterruptedException {
        String seen = "", term = "";
        var worker = new Thread();
        while (true) {
            // This answer permits no work, so it needs no validity.
            var answer = ask("?valid_for=0s&wait=30s&seen=" + seen, Duration.ofSeconds(35));
            seen = answer.get("version"); // Empty after an error, so that the next answer comes at once.
            var newTerm = answer.leads() ? answer.get("term") : "";
            if (!newTerm.equals(term)) { // Between two terms of this replica, another one may have led.
                worker.interrupt();
                worker.join();
                if (answer.leads()) {
                    worker = new Thread(Leader::work);
                    worker.setDaemon(true);
                    worker.start();
                }
                term = newTerm;
            }
            Thread.sleep(100); // Limits the rate of retries.
        }
    }

    public static void main(String[] arguments) throws InterruptedException {
        follow();
    }
}
