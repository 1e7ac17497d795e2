import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Duration;
import java.util.UUID;

/** A scheduler inside the application. Each scheduled run starts on one replica, and the sidecar says on which. */
class Once {
    static final String SIDECAR = System.getenv().getOrDefault("SIDECAR", "http://localhost:4040");
    static final HttpClient CLIENT = HttpClient.newBuilder().proxy(HttpClient.Builder.NO_PROXY).connectTimeout(Duration.ofSeconds(5)).build();

    /** Whether to start this run here. False: another replica has it. Throws if that is not known. */
    static boolean isMine(String job, String schedule, String timezone, Duration giveUpAfter) throws IOException, InterruptedException {
        var times = "schedule=" + URLEncoder.encode(schedule, UTF_8) + "&timezone=" + URLEncoder.encode(timezone, UTF_8);
        var uri = URI.create(SIDECAR + "/once/" + job + "?" + times + "&run=" + UUID.randomUUID());
        var request = HttpRequest.newBuilder(uri).POST(HttpRequest.BodyPublishers.noBody()).timeout(Duration.ofSeconds(5)).build();
        long began = System.nanoTime();
        while (true) {
            int status = 0;
            String reason;
            try {
                var answer = CLIENT.send(request, BodyHandlers.ofString());
                status = answer.statusCode();
                reason = status + " " + answer.body();
            } catch (IOException error) {
                reason = "no answer: " + error;
            }
            if (status == 200 || status == 409) {
                return status == 200;
            }
            if ((status != 0 && status != 503) || System.nanoTime() - began >= giveUpAfter.toNanos()) {
                throw new IOException(job + " was not started: " + SIDECAR + ": " + reason);
            }
            Thread.sleep(1000); // A retry with the same id is safe.
        }
    }

    public static void main(String[] arguments) throws IOException, InterruptedException {
        // In place of your scheduler: every day at 02:00 UTC, on every replica.
        if (isMine("nightly-report", "0 2 * * *", "UTC", Duration.ofSeconds(60))) {
            System.out.println("the report runs here");
        }
    }
}
