package dev.bellwether;

import static dev.bellwether.ScriptedSidecar.AWAY;
import static dev.bellwether.ScriptedSidecar.GRANTED;
import static dev.bellwether.ScriptedSidecar.http;
import static dev.bellwether.ScriptedSidecar.leader;
import static dev.bellwether.ScriptedSidecar.parameter;
import static dev.bellwether.ScriptedSidecar.until;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import dev.bellwether.BellwetherException.Setting;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Responses that the real sidecar of tests/clients does not give on request. */
class ProtocolTest {
    private static final Job JOB = Job.every("report", Duration.ofHours(1));
    private static final Work NEVER = hold -> {
        throw new AssertionError("the work has started");
    };

    @Test
    void onlyTheTopLevelOfABodyCounts() {
        String json = """
            {"term": 7, "by": null, "data": {"term": 8, "list": ["}", 1]}, "error": "\\"term\\":9 $1 \\\\n \\u00e9"}\
            """;
        assertThat(Response.fieldsOf(json)).isEqualTo(Map.of("term", "7", "error", "\"term\":9 $1 \\n é"));
        assertThat(Response.fieldsOf("{\"a\":\"" + "x\\n".repeat(100_000) + "\"}")
                        .get("a"))
                .hasSize(200_000);
    }

    @ParameterizedTest
    @ValueSource(strings = {"localhost:4040", "unix:/run/b.sock", "http://me:secret@localhost:1", "http://a:70000"})
    void aWrongAddressIsRefusedWithoutItsPassword(String api) {
        assertThatThrownBy(() -> new Sidecar(api, Duration.ZERO))
                .hasMessageContaining("BELLWETHER_API")
                .hasMessageNotContaining("secret");
    }

    @ParameterizedTest
    @ValueSource(strings = {"@dialy", "0 0 2 * * *", "0 24 * * *", "0/5 * * * *", "0 2 L * *", "0 2 * * fri-sun"})
    void aMistypedScheduleIsRefusedBeforeTheJobIsDue(String schedule) {
        assertThatThrownBy(() -> Job.cron("report", schedule, "UTC")).isInstanceOf(Setting.class);
        assertThat(Job.cron("report", " 00,30 8-23/2 */2 JAN-dec sun-fri,7 ", "Etc/GMT+1"))
                .hasToString("job report");
    }

    @Test
    void anotherServerOrASidecarWithoutOwnersStartsNoWork() throws Exception {
        for (String response : List.of(
                "SSH-2.0\r\n",
                "HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
                http(200, "<html>"),
                http(404, "{'error':'no route'}"),
                http(200, "{'version':'1','term':1,'valid_for_ms':60000}"))) {
            try (var server = new ScriptedSidecar(request -> response)) {
                assertThatThrownBy(() -> server.client().lead(NEVER)).isInstanceOf(Setting.class);
                assertThatThrownBy(() -> server.client().once(JOB, NEVER)).hasMessageContaining("0.6.0 or newer");
            }
        }
    }

    @Test
    void theStartAndTheEndOfARunAreRepeatedUnchanged() throws Exception {
        var responses = List.of("", GRANTED.substring(0, GRANTED.length() - 9), AWAY, GRANTED, AWAY, GRANTED)
                .iterator();
        try (var server = new ScriptedSidecar(request -> responses.next())) {
            assertThat(server.client().once(JOB.withTtl(Duration.ofHours(1)), hold -> {}))
                    .isTrue();
            assertThat(server.requestsWith("slot=")).hasSize(4).containsOnly(server.requests.get(0));
            assertThat(server.requestsWith("exit_code=0")).hasSize(2);
        }
    }

    @Test
    void requestsShareAConnectionAndItsCloseIsNoFailure() throws Exception {
        try (var server = new ScriptedSidecar(
                it -> leader(it, 200, "'valid_for_ms':600000").replace("/1.0", "/1.1"))) {
            server.client().lead(hold -> until(() -> server.connections.get() > 3));
            // After a failure, a renewal has no version.
            assertThat(server.requestsWith("stop_within"))
                    .hasSizeGreaterThanOrEqualTo(2 * ScriptedSidecar.REQUESTS_PER_CONNECTION)
                    .allMatch(it -> it.contains("seen="));
        }
    }

    @Test
    void aPlannedStopInterruptsTheWorkOnlyWhenTheSidecarWaitsNoLonger() throws Exception {
        var waits = new AtomicInteger(600_000);
        var holds = new AtomicInteger();
        var firstOwner = new AtomicReference<String>();
        try (var server = new ScriptedSidecar(it -> {
            firstOwner.compareAndSet(null, parameter(it, "owner"));
            // The second hold may be renewed before its work has counted it.
            boolean stops = it.contains("stop_within") && it.contains(firstOwner.get()) && holds.get() == 1;
            return stops ? leader(it, 503, "'stopping_for_ms':" + waits) : leader(it, 200, "'valid_for_ms':600000");
        })) {
            server.client().lead(hold -> {
                if (holds.incrementAndGet() == 1) {
                    assertThat(hold.await(Duration.ofHours(1))).isTrue();
                    assertThat(Thread.currentThread().isInterrupted()).isFalse();
                    waits.set(0);
                    Thread.sleep(Long.MAX_VALUE);
                }
            });
            assertThat(holds).hasValue(2);
            assertThat(server.requestsWith("outcome")).isEmpty();
        }
    }

    @Test
    void aLeaderThatKeepsLosingItsHoldReportsAFailure() throws Exception {
        try (var server =
                new ScriptedSidecar(it -> it.contains("stop_within") ? AWAY : leader(it, 200, "'valid_for_ms':400"))) {
            server.client().lead(hold -> {
                if (server.requestsWith("outcome=failed").isEmpty()) {
                    Thread.sleep(Long.MAX_VALUE);
                }
            });
            assertThat(server.requestsWith("DELETE").get(0)).doesNotContain("outcome");
        }
    }

    @Test
    void afterAnExpiryTheWorkDoesNotStartOnTheRestOfTheOldValidity() throws Exception {
        var starts = new AtomicInteger();
        var end = new AtomicReference<Deadline>();
        try (var server = new ScriptedSidecar(it -> {
            // The store is away, so each response of the first term ends at the same time.
            if (starts.get() == 0 && !it.contains("stop_within")) {
                end.set(Deadline.after(Duration.ofSeconds(4)));
            }
            long millis = end.get().remaining().toMillis();
            return it.contains("stop_within")
                    ? AWAY
                    : leader(it, 200, millis > 0 ? "'valid_for_ms':" + millis : "'epoch':1,'valid_for_ms':600000");
        })) {
            server.client().lead(hold -> {
                if (hold.epoch() == 0) {
                    starts.incrementAndGet();
                    Thread.sleep(Long.MAX_VALUE);
                }
            });
            assertThat(starts).hasValue(1);
        }
    }

    @Test
    void workThatIgnoresALossIsReportedWhileItKeepsOthersOut() throws Exception {
        var first = new AtomicReference<Hold>();
        try (var server = new ScriptedSidecar(it -> {
            LockSupport.parkNanos(20_000_000); // A real sidecar lets a renewal wait too.
            boolean isLost = first.get() != null && !first.get().isValid();
            return it.contains("stop_within") && !isLost ? AWAY : leader(it, 200, "'valid_for_ms':1000");
        })) {
            server.client().lead(hold -> {
                first.compareAndSet(null, hold);
                Threads.uninterruptibly(
                        () -> until(() -> !server.requestsWith("failing=true").isEmpty()));
            });
            assertThat(server.requestsWith("failing=true")).hasSize(1);
        }
    }

    @Test
    void twoJobsWithOneNameHaveDifferentHashes() throws Exception {
        try (var server = new ScriptedSidecar(request -> http(409, "{'yours':false}"))) {
            for (int round = 0; round < 2; round++) {
                server.client().once(Job.cron("report", "@daily", "UTC"), NEVER);
                server.client().once(Job.cron("report", "@daily", "UTC"), NEVER);
            }
            assertThat(server.requests.stream()
                            .map(it -> parameter(it, "command_hash"))
                            .distinct())
                    .hasSize(2);
        }
    }

    static final class LeadsOnce {
        private LeadsOnce() {}

        public static void main(String[] arguments) throws Exception {
            new Sidecar(arguments[0], Duration.ofMinutes(1)).lead(hold -> {});
        }
    }

    @Test
    void aReportOfTheExitThatTheSidecarRefusesIsLogged() throws Exception {
        try (var server = new ScriptedSidecar(
                it -> it.contains("exited") ? http(400, "{'error':'no'}") : leader(it, 200, "'valid_for_ms':600000"))) {
            String java = System.getProperty("java.home") + "/bin/java";
            String classPath = System.getProperty("java.class.path");
            var process = new ProcessBuilder(java, "-cp", classPath, LeadsOnce.class.getName(), server.api())
                    .redirectErrorStream(true)
                    .start();
            assertThat(process.inputReader().readAllAsString()).contains("another replica may not take over");
        }
    }
}
