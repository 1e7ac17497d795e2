package dev.bellwether.spring;

import static dev.bellwether.ScriptedSidecar.GRANTED;
import static dev.bellwether.ScriptedSidecar.http;
import static dev.bellwether.ScriptedSidecar.leader;
import static dev.bellwether.ScriptedSidecar.parameter;
import static dev.bellwether.ScriptedSidecar.until;
import static dev.bellwether.spring.GuardsTest.application;
import static org.assertj.core.api.Assertions.assertThat;

import dev.bellwether.FakeSidecar;
import dev.bellwether.Hold;
import dev.bellwether.ScriptedSidecar;
import dev.bellwether.Work;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.time.Clock;
import java.time.ZoneOffset;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.concurrent.SimpleAsyncTaskScheduler;

/** What the guards do with the calls of Spring's schedulers, and with calls from elsewhere. */
@ExtendWith(OutputCaptureExtension.class)
class SchedulersTest {
    private final FakeSidecar fake = new FakeSidecar();

    static class Frequent {
        @Autowired
        Work work;

        @Scheduled(fixedRate = 10)
        @LeaderOnly
        void run() throws Exception {
            work.run(Hold.current());
        }
    }

    /** It keeps the scheduler's only thread. */
    record Blocking(ScriptedSidecar server) {
        @Scheduled(initialDelay = 0)
        void run() throws Exception {
            until(() -> !server.requestsWith("failing=true").isEmpty());
        }
    }

    static class EachSecond {
        @Scheduled(cron = "* * * * * *")
        @LeaderOnly
        void run() {}
    }

    static class Rare {
        @Scheduled(cron = "@yearly")
        @Scheduled(cron = "-")
        @Scheduled(initialDelay = 0)
        @Scheduled(fixedDelay = 1, initialDelayString = "1d")
        @LeaderOnly
        void run() {}
    }

    static class Delayed {
        @Scheduled(fixedDelayString = "1h", initialDelayString = "1h")
        @Once("delayed")
        void run() {}
    }

    static class Nightly {
        @Scheduled(cron = "0 0 2 * * *", scheduler = "nightly")
        @Once("nightly")
        void run() {}
    }

    /** Spring Boot uses this scheduler for virtual threads. It releases a permit after each call. */
    private static SimpleAsyncTaskScheduler threadPerCall(Semaphore endedCalls) {
        var scheduler = new SimpleAsyncTaskScheduler();
        scheduler.setTaskDecorator(call -> () -> {
            call.run();
            endedCalls.release();
        });
        return scheduler;
    }

    private static ScriptedSidecar leading() throws Exception {
        return new ScriptedSidecar(it -> {
            LockSupport.parkNanos(20_000_000); // A real sidecar lets a renewal wait too.
            return leader(it, 200, "'valid_for_ms':600000");
        });
    }

    /** After a refresh of Spring Cloud, Spring schedules both the old and the new instance of a scoped bean. */
    @Test
    void aCallIsSkippedWhileTheLastOneRuns() {
        var endedCalls = new Semaphore(0);
        var begun = new AtomicInteger();
        var end = new CompletableFuture<Void>();
        application(fake, Object.class, hold -> {
                    begun.incrementAndGet();
                    end.join();
                })
                .withBean(SimpleAsyncTaskScheduler.class, () -> threadPerCall(endedCalls))
                .withBean("scopedTarget.frequent", Frequent.class, Frequent::new, it -> it.setScope("prototype"))
                .run(context -> {
                    context.getBean(Frequent.class);
                    context.getBean(Frequent.class);
                    endedCalls.drainPermits();
                    until(() -> begun.get() > 1 || begun.get() == 1 && endedCalls.availablePermits() > 5);
                    int atOnce = begun.get();
                    end.complete(null);
                    assertThat(atOnce).isOne();
                    until(() -> begun.get() > 1);
                });
    }

    @Test
    void aStandbyLogsTheCallsThatItSkipsExceptTheSchedulers(CapturedOutput log) {
        var endedCalls = new Semaphore(0);
        fake.refuse();
        application(fake, Frequent.class, hold -> {})
                .withBean(SimpleAsyncTaskScheduler.class, () -> threadPerCall(endedCalls))
                .run(context -> {
                    endedCalls.acquire(3);
                    context.getBean(Frequent.class).run();
                    assertThat(log.getOut().lines().filter(it -> it.contains("WARN") && it.contains("skipped")))
                            .singleElement()
                            .asString()
                            .contains("Frequent.run", "does not lead");
                });
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void theSidecarLearnsOfAMethodThatHangsOrKeepsThrowing(boolean hangs, CapturedOutput log) throws Exception {
        try (var server = leading()) {
            Work work = hold -> {
                if (hangs) {
                    until(() -> !server.requestsWith("failing=true").isEmpty());
                } else {
                    Thread.sleep(200);
                    throw new IllegalStateException("the work fails");
                }
            };
            application(server.client(), Frequent.class, work)
                    .withPropertyValues("bellwether.hangs-after=" + (hangs ? "1s" : "1h"))
                    .run(context -> {
                        until(() -> !server.requestsWith("failing=true").isEmpty());
                        until(() -> log.getOut().contains(hangs ? "bellwether.hangs-after" : "three times in a row"));
                        assertThat(server.requestsWith("DELETE")).isEmpty();
                    });
        }
    }

    @Test
    void theSidecarLearnsOfAMethodThatGetsNoThread() throws Exception {
        try (var server = leading()) {
            application(server.client(), EachSecond.class, hold -> {})
                    .withBean(Blocking.class, () -> new Blocking(server))
                    .withPropertyValues("bellwether.hangs-after=1s")
                    .run(context ->
                            until(() -> !server.requestsWith("failing=true").isEmpty()));
        }
    }

    @Test
    void aMethodThatSometimesSucceedsOrIsNotDueIsNotReported() throws Exception {
        var calls = new AtomicInteger();
        try (var server = leading()) {
            Work work = hold -> {
                Thread.sleep(200);
                assertThat(calls.incrementAndGet() % 3).isZero();
            };
            application(server.client(), Frequent.class, work)
                    .withPropertyValues("bellwether.hangs-after=" + Long.MAX_VALUE)
                    .run(context -> until(() -> calls.get() > 12
                            && server.requestsWith("stop_within").size() > 3));
            int before = server.requests.size();
            application(server.client(), Rare.class, work)
                    .withPropertyValues("bellwether.hangs-after=1s")
                    .run(context -> until(() -> server.requests.size() > before + 150));
            assertThat(server.requestsWith("failing")).isEmpty();
        }
    }

    @Test
    void aDelayRepeatsAFailedRunAndDoesNotWaitForARunningOne() throws Exception {
        String running = http(409, "{'yours':false,'ask_again_in_ms':1000,'error':'another replica has the run'}");
        try (var server = new ScriptedSidecar(it -> it.startsWith("POST") ? running : GRANTED)) {
            application(server.client(), Delayed.class, hold -> {})
                    .run(context -> context.getBean(Delayed.class).run());
            assertThat(server.requestsWith("POST")).singleElement().asString().contains("retry_failed=true");
        }
    }

    @Test
    void waitingForTheLastRunIsNoOutage(CapturedOutput log) throws Exception {
        var posts = new AtomicInteger();
        String mayRun = http(503, "{'yours':false,'ask_again_in_ms':1000,'error':'b may still run it'}");
        try (var server =
                new ScriptedSidecar(it -> it.startsWith("POST") && posts.incrementAndGet() < 5 ? mayRun : GRANTED)) {
            application(server.client(), Delayed.class, hold -> {})
                    .run(context -> context.getBean(Delayed.class).run());
            assertThat(server.requestsWith("exit_code=0")).hasSize(1);
            assertThat(log).doesNotContain("retrying");
        }
    }

    /** A scheduler keeps the zone that the JVM had when the scheduler was created. */
    @Test
    void aCronExpressionWithoutAZoneHasThatOfItsScheduler() throws Exception {
        var scheduler = new SimpleAsyncTaskScheduler();
        scheduler.setClock(Clock.system(ZoneOffset.ofHoursMinutes(1, 23)));
        try (var server = new ScriptedSidecar(request -> GRANTED)) {
            application(server.client(), Nightly.class, hold -> {})
                    .withBean("taskScheduler", SimpleAsyncTaskScheduler.class, () -> new SimpleAsyncTaskScheduler())
                    .withBean("nightly", SimpleAsyncTaskScheduler.class, () -> scheduler)
                    .run(context -> context.getBean(Nightly.class).run());
            String slot = parameter(server.requestsWith("POST").get(0), "slot");
            assertThat(URLDecoder.decode(slot, StandardCharsets.UTF_8)).endsWith("T00:37:00Z");
        }
    }
}
