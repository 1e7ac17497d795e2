package dev.bellwether.spring;

import static dev.bellwether.ScriptedSidecar.AWAY;
import static dev.bellwether.ScriptedSidecar.GRANTED;
import static dev.bellwether.ScriptedSidecar.inThread;
import static dev.bellwether.ScriptedSidecar.until;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import dev.bellwether.BellwetherException.Lost;
import dev.bellwether.FakeSidecar;
import dev.bellwether.FakeSidecar.RunState;
import dev.bellwether.Hold;
import dev.bellwether.ScriptedSidecar;
import dev.bellwether.Sidecar;
import dev.bellwether.Work;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.Advised;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

class GuardsTest {
    private final FakeSidecar fake = new FakeSidecar();
    private final List<String> events = new CopyOnWriteArrayList<>();

    @EnableAutoConfiguration
    @EnableScheduling
    static class Application {}

    /** Only the tests call these methods. */
    static class Writer {
        private final JdbcClient database;
        private final Work work;

        Writer(JdbcClient database, Work work) {
            this.database = database;
            this.work = work;
            database.sql("CREATE TABLE runs (term BIGINT)").update();
        }

        @Scheduled(cron = "-")
        @Once("report")
        @Transactional
        void report() throws Exception {
            database.sql("INSERT INTO runs VALUES (?)")
                    .param(Hold.current().term())
                    .update();
            work.run(Hold.current());
        }

        @Scheduled(cron = "-")
        @LeaderOnly
        @Transactional
        void lead() throws Exception {
            report();
        }

        int rows() {
            return database.sql("SELECT COUNT(*) FROM runs")
                    .query(Integer.class)
                    .single();
        }
    }

    /** The scheduler calls this job once, at startup. */
    static class Daily {
        @Autowired
        Work work;

        @Scheduled(fixedRateString = "1d")
        @Once(value = "daily", ttl = "1h")
        @Transactional
        void run() throws Exception {
            work.run(Hold.current());
        }
    }

    static class Leading {
        @Autowired
        Work work;

        @Scheduled(fixedDelayString = "1d")
        @LeaderOnly
        void run() throws Exception {
            work.run(Hold.current());
        }
    }

    static class Unguarded {
        final Semaphore calls = new Semaphore(0);

        @Scheduled(fixedDelay = 10)
        void run() {
            calls.release();
        }
    }

    static class Manual implements Runnable {
        @Override
        @Scheduled(fixedRateString = "1d", initialDelayString = "1d")
        @Once("manual")
        public void run() {}
    }

    static class OwnManager {
        @Bean(defaultCandidate = false)
        @Lazy
        PlatformTransactionManager unused() {
            throw new IllegalStateException("a lazy bean was created");
        }

        @Bean
        PlatformTransactionManager manager(DataSource database) {
            return new JdbcTransactionManager(database);
        }
    }

    static class Delegating {
        @Autowired
        Work work;

        @Scheduled(cron = "-")
        @Once("delegating")
        void run() throws Exception {
            work.run(Hold.current());
        }
    }

    /** It keeps the scheduler's only thread until the other job has run. */
    record Blocking(CompletableFuture<Void> hasBegun, List<String> events) {
        @Scheduled(initialDelay = 100)
        void run() throws Exception {
            hasBegun.complete(null);
            until(() -> !events.isEmpty());
        }
    }

    static class Enclosing {
        @Autowired
        Writer writer;

        @Scheduled(cron = "-")
        @Once("enclosing")
        void run() throws Exception {
            writer.lead();
        }
    }

    static class Calling {
        final CompletableFuture<Void> hasReturned = new CompletableFuture<>();

        @Autowired
        Manual manual;

        @Scheduled(initialDelay = 0)
        void run() {
            manual.run();
            hasReturned.complete(null);
        }
    }

    static ApplicationContextRunner application(Sidecar sidecar, Class<?> bean, Work work) {
        return new ApplicationContextRunner()
                .withUserConfiguration(Application.class)
                .withBean(Sidecar.class, () -> sidecar)
                .withBean(Work.class, () -> work)
                .withBean(bean);
    }

    @Test
    void theFakeDecidesEachCallAtOnce() {
        application(fake, Writer.class, hold -> {}).run(context -> {
            var writer = context.getBean(Writer.class);
            for (int round = 1; round <= 20; round++) {
                fake.grant();
                writer.report();
                writer.lead();
                fake.takeAway();
                writer.report();
                writer.lead();
                assertThat(writer.rows()).isEqualTo(2 * round);
            }
        });
    }

    @Test
    void aFailedCommitIsAFailedRun() {
        var failure = new IllegalStateException("the commit fails");
        Work work = hold -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                throw failure;
            }
        });
        application(fake, Writer.class, work).run(context -> {
            assertThatThrownBy(context.getBean(Writer.class)::report).isSameAs(failure);
            assertThat(fake.runs("report")).containsExactly(RunState.FAILED);
        });
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aLossRollsBackWhetherTheMethodNoticesItOrNot(boolean notices) {
        Work work = hold -> {
            fake.takeAway();
            if (notices) {
                Thread.sleep(Long.MAX_VALUE);
            }
        };
        application(fake, Writer.class, work).run(context -> {
            var writer = context.getBean(Writer.class);
            assertThatThrownBy(writer::report).isInstanceOf(Lost.class);
            fake.grant();
            assertThatThrownBy(writer::lead).isInstanceOf(Lost.class);
            assertThat(writer.rows()).isZero();
            assertThat(fake.runs("report")).containsExactly(RunState.LOST);
        });
    }

    @Test
    void anOutageStallsNoOtherMethodAndTheJobThenRunsOnTheSchedulerInItsTransaction() throws Exception {
        var response = new AtomicReference<>(AWAY);
        Work work = hold -> events.add(
                Thread.currentThread().getName() + " " + TransactionSynchronizationManager.isActualTransactionActive());
        try (var server = new ScriptedSidecar(request -> response.get())) {
            application(server.client(), Daily.class, work)
                    .withBean(Unguarded.class)
                    .run(context -> {
                        until(() -> !server.requestsWith("POST").isEmpty());
                        var calls = context.getBean(Unguarded.class).calls;
                        calls.drainPermits();
                        calls.acquire(3);
                        response.set(GRANTED);
                        until(() -> !server.requestsWith("exit_code=0").isEmpty());
                        assertThat(events).containsExactly("scheduling-1 true");
                    });
        }
    }

    @Test
    void aRunThatIsGrantedDuringTheShutdownIsNotLost() throws Exception {
        var response = new CompletableFuture<String>();
        try (var server = new ScriptedSidecar(it -> it.startsWith("POST") ? response.join() : GRANTED)) {
            application(server.client(), Daily.class, hold -> events.add("run"))
                    .withBean(Unguarded.class)
                    .run(context -> {
                        until(() -> !server.requestsWith("POST").isEmpty());
                        var calls = context.getBean(Unguarded.class).calls;
                        calls.drainPermits();
                        calls.acquire();
                        var guards = context.getBean(Guards.class);
                        inThread(() -> {
                            until(() -> !guards.isRunning());
                            return response.complete(GRANTED);
                        });
                    });
            assertThat(events).containsExactly("run");
            assertThat(server.requestsWith("exit_code=0")).hasSize(1);
        }
    }

    /** With this property, Spring itself does not wait for the scheduler. */
    @ParameterizedTest
    @ValueSource(classes = {Daily.class, Leading.class})
    void theShutdownWaitsForRunningWork(Class<?> bean) {
        var guards = new CompletableFuture<Guards>();
        Work work = hold -> {
            events.add("begins");
            until(() -> !guards.join().isRunning());
            Thread.sleep(500);
            events.add("ends");
        };
        application(fake, bean, work)
                .withPropertyValues("spring.task.scheduling.shutdown.await-termination=true")
                .run(context -> {
                    guards.complete(context.getBean(Guards.class));
                    until(() -> !events.isEmpty());
                });
        assertThat(events).containsExactly("begins", "ends");
    }

    /** Spring's test framework stops and restarts the contexts that it caches. */
    @Test
    void aRestartedContextLeadsAgain() {
        application(fake, Writer.class, hold -> {}).run(context -> {
            var writer = context.getBean(Writer.class);
            assertThat(fake.runs(FakeSidecar.LEADERSHIP)).isEmpty();
            writer.lead();
            context.stop();
            writer.lead();
            context.start();
            writer.lead();
            assertThat(writer.rows()).isEqualTo(2);
        });
    }

    @Test
    void onlyTheCallInsideAgainRepeatsARun() throws Exception {
        try (var server = new ScriptedSidecar(request -> GRANTED)) {
            application(server.client(), Manual.class, hold -> {}).run(context -> {
                Again.run(context.getBean(Manual.class));
                context.getBean(Manual.class).run();
                assertThat(server.requestsWith("exit_code=0")).hasSize(2);
                assertThat(server.requestsWith("again=true")).hasSize(1);
                assertThatThrownBy(() -> Again.run(new Manual())).hasMessageContaining("no @Once method");
            });
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void theInterruptOfAShutdownRollsBack(boolean isWrapped) {
        application(fake, Writer.class, hold -> {
                    throw isWrapped ? new IOException(new InterruptedException()) : new InterruptedException();
                })
                .run(context -> {
                    assertThatThrownBy(context.getBean(Writer.class)::report);
                    Thread.interrupted();
                    assertThat(context.getBean(Writer.class).rows()).isZero();
                    assertThat(fake.runs("report")).containsExactly(RunState.LOST);
                });
    }

    @ParameterizedTest
    @ValueSource(classes = {Application.class, OwnManager.class})
    void aLossRollsBackATransactionThatBeginsInsideTheMethod(Class<?> configuration) {
        var service = new AtomicReference<Runnable>();
        application(fake, Delegating.class, hold -> service.get().run())
                .withUserConfiguration(configuration)
                .withBean(Writer.class)
                .run(context -> {
                    service.set(() -> context.getBean(TransactionTemplate.class).executeWithoutResult(status -> {
                        context.getBean(JdbcClient.class)
                                .sql("INSERT INTO runs VALUES (1)")
                                .update();
                        fake.takeAway();
                    }));
                    assertThatThrownBy(context.getBean(Delegating.class)::run).isInstanceOf(Lost.class);
                    assertThat(context.getBean(Writer.class).rows()).isZero();
                    service.get().run();
                    assertThat(context.getBean(Writer.class).rows()).isOne();
                });
    }

    @Test
    void theLossOfAnEnclosingJobRollsBackToo() {
        Work work = hold -> {
            fake.takeAway("enclosing");
            Thread.interrupted();
        };
        application(fake, Writer.class, work).withBean(Enclosing.class).run(context -> {
            assertThatThrownBy(context.getBean(Enclosing.class)::run).isInstanceOf(Lost.class);
            assertThat(context.getBean(Writer.class).rows()).isZero();
        });
    }

    @Test
    void aMethodThatAnotherInterceptorSkipsIsNoSuccess() {
        application(fake, Manual.class, hold -> {}).run(context -> {
            var bean = context.getBean(Manual.class);
            ((Advised) bean).addAdvice(1, (MethodInterceptor) call -> null);
            assertThatThrownBy(bean::run).hasMessageContaining("ShedLock");
            assertThat(fake.runs("manual")).containsExactly(RunState.FAILED);
        });
    }

    @Test
    void aLateRunStartsAlthoughTheSchedulerStaysBusy() throws Exception {
        var blocking = new Blocking(new CompletableFuture<>(), events);
        try (var server = new ScriptedSidecar(it -> blocking.hasBegun().isDone() ? GRANTED : AWAY)) {
            application(server.client(), Daily.class, hold -> events.add("run"))
                    .withBean(Blocking.class, () -> blocking)
                    .run(context ->
                            until(() -> !server.requestsWith("exit_code=0").isEmpty()));
            assertThat(events).containsExactly("run");
        }
    }

    @Test
    void aCallFromAnotherScheduledMethodIsNeverDeferred() throws Exception {
        var posts = new AtomicInteger();
        try (var server =
                new ScriptedSidecar(it -> it.startsWith("POST") && posts.incrementAndGet() < 4 ? AWAY : GRANTED)) {
            application(server.client(), Manual.class, hold -> {})
                    .withBean(Calling.class)
                    .run(context -> {
                        context.getBean(Calling.class).hasReturned.join();
                        assertThat(server.requestsWith("exit_code=0")).hasSize(1);
                    });
        }
    }

    @Test
    void aManualCallDoesNotMakeAProcessWithoutScheduledWorkTheLeader() throws Exception {
        try (var server = new ScriptedSidecar(request -> AWAY)) {
            application(server.client(), Writer.class, hold -> {})
                    .run(context -> context.getBean(Writer.class).lead());
            assertThat(server.requests).isEmpty();
        }
    }
}
