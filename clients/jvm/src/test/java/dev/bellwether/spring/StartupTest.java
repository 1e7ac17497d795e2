package dev.bellwether.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import jakarta.annotation.PostConstruct;
import jakarta.annotation.PreDestroy;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.Scheduled;

class StartupTest {
    private final ApplicationContextRunner application =
            new ApplicationContextRunner().withConfiguration(AutoConfigurations.of(BellwetherAutoConfiguration.class));

    static class Configurable {
        @Scheduled(cron = "${cron:@daily}", zone = "${zone:}")
        @Once(value = "${job:report}", ttl = "${ttl:30s}")
        void run() {}
    }

    static class ShortDelay {
        @Scheduled(fixedDelay = 9_000)
        @Once("a")
        void run() {}
    }

    static class OneTime {
        @Scheduled(initialDelay = 60_000)
        @Once("a")
        void run() {}
    }

    static class FastRate {
        @Scheduled(fixedRate = 9, timeUnit = TimeUnit.SECONDS)
        @Once("a")
        void run() {}
    }

    static class Private {
        @Scheduled(cron = "@daily")
        @Once("a")
        private void run() {}
    }

    static class FinalMethod {
        @Scheduled(cron = "@daily")
        @LeaderOnly
        final void run() {}
    }

    static final class FinalClass extends Configurable {}

    @Async
    static class Asynchronous extends Configurable {}

    static class Future {
        @Scheduled(cron = "@daily")
        @Once("a")
        CompletableFuture<Void> run() {
            return null;
        }
    }

    static class Unscheduled {
        @Once("a")
        void run() {}
    }

    static class AtStartup {
        @PostConstruct
        @Scheduled(cron = "@daily")
        @Once("a")
        void run() {}
    }

    static class AtShutdown {
        @PreDestroy
        @Scheduled(cron = "@daily")
        @LeaderOnly
        void run() {}
    }

    static class Both extends Configurable {
        @Override
        @LeaderOnly
        @Scheduled(cron = "@daily")
        void run() {}
    }

    static class TwoSchedules {
        @Scheduled(cron = "@daily")
        @Scheduled(cron = "@hourly")
        @Once("a")
        void run() {}
    }

    static class SameName extends Configurable {
        @Scheduled(cron = "@daily")
        @Once("report")
        void runToo() {}
    }

    @ParameterizedTest
    @CsvSource({
        "ShortDelay, less than 10 seconds",
        "OneTime, 'use cron, fixedRate or fixedDelay'",
        "FastRate, less than 10 seconds",
        "Private, cannot proxy",
        "FinalMethod, cannot proxy",
        "FinalClass, kotlin-spring",
        "Asynchronous, remove @Async",
        "Future, no result",
        "Unscheduled, add @Scheduled",
        "AtStartup, ApplicationReadyEvent",
        "AtShutdown, remove @PreDestroy",
        "Both, remove one",
        "TwoSchedules, several schedules",
        "SameName, same job name"
    })
    void aMethodThatCannotBeGuardedStopsTheApplication(String type, String advice) throws Exception {
        application
                .withBean("jobs", Class.forName(getClass().getName() + "$" + type))
                .run(it -> assertThat(it).getFailure().hasMessageContainingAll("jobs.run", advice));
    }

    @ParameterizedTest
    @CsvSource({
        "job=Nightly Report, the name is not valid",
        "ttl=1s, 2 s to 1 h",
        "ttl=long, write it like 30s",
        "zone=Mars/Olympus, Mars/Olympus",
        "cron=0 2 * * *, 6 fields",
        "cron=0 0 0 30 2 *, never due",
        "cron=*/14 * * * * *, less than 10 seconds",
        "cron=*/30 * 9-17 * * *, uneven",
        "cron=*/45 * * * * *, uneven",
        "bellwether.api=localhost, BELLWETHER_API",
        "bellwether.hangs-after=0, bellwether.hangs-after",
        "bellwether.enabled=false, bellwether.enabled"
    })
    void aWrongSettingStopsTheApplication(String property, String advice) {
        application
                .withBean(Configurable.class)
                .withPropertyValues(property)
                .run(it -> assertThat(it).getFailure().hasStackTraceContaining(advice));
    }

    @Test
    void aChildContextNeedsAGuardOfItsOwn() {
        application.run(parent -> {
            var child = new ApplicationContextRunner().withParent(parent.getSourceApplicationContext());
            child.run(it -> assertThat(it).hasNotFailed());
            child.withBean("jobs", Configurable.class)
                    .run(it -> assertThat(it).getFailure().hasMessageContainingAll("jobs", "child context"));
            application
                    .withParent(parent.getSourceApplicationContext())
                    .withBean(Configurable.class)
                    .run(it -> assertThat(it).hasNotFailed());
        });
    }

    @Test
    void aDisabledJobStartsButCannotBeCalled() {
        application
                .withBean(Configurable.class)
                .withPropertyValues("cron=-")
                .run(it ->
                        assertThatThrownBy(it.getBean(Configurable.class)::run).hasMessageContaining("disabled"));
    }
}
