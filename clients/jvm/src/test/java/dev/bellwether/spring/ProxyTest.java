package dev.bellwether.spring;

import static dev.bellwether.ScriptedSidecar.until;
import static org.assertj.core.api.Assertions.assertThat;

import dev.bellwether.FakeSidecar;
import dev.bellwether.FakeSidecar.RunState;
import jakarta.annotation.PostConstruct;
import jakarta.annotation.Resource;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.cache.annotation.Cacheable;
import org.springframework.cache.annotation.EnableCaching;
import org.springframework.cache.concurrent.ConcurrentMapCacheManager;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.retry.annotation.RetryConfiguration;
import org.springframework.retry.annotation.Retryable;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A guard leaves the other interceptors of its bean intact, on every reference to that bean. */
class ProxyTest {
    private final FakeSidecar fake = new FakeSidecar();

    @EnableAsync
    @EnableCaching
    @Import(RetryConfiguration.class)
    static class Interceptors {}

    static class Job {
        @Scheduled(fixedRateString = "1d")
        @Once("job")
        void run() {}
    }

    static class Service extends Job {
        private final AtomicInteger lookups = new AtomicInteger();
        private final AtomicInteger attempts = new AtomicInteger();

        Service self() {
            return null;
        }

        @Transactional
        boolean hasTransaction() {
            return TransactionSynchronizationManager.isActualTransactionActive();
        }

        @Cacheable("lookups")
        int lookUp() {
            return lookups.incrementAndGet();
        }

        @Retryable
        int failOnce() {
            return 1 / attempts.getAndIncrement();
        }
    }

    static class InjectsItself extends Service {
        @Autowired
        private InjectsItself self;

        @Override
        Service self() {
            return self;
        }
    }

    static class LooksItselfUp extends Service {
        @Autowired
        private BeanFactory beans;

        private Service self;

        @PostConstruct
        void find() {
            self = beans.getBean(Service.class);
        }

        @Override
        Service self() {
            return self;
        }
    }

    static class Partner {
        @Autowired
        Job job;
    }

    static class HasPartner extends Service {
        @Resource
        private Partner partner;

        @Override
        Service self() {
            return (Service) partner.job;
        }
    }

    static class OnlyGuarded extends Job {
        @Autowired
        Partner partner;
    }

    static class Asynchronous extends Service {
        @Autowired
        @Lazy
        private Asynchronous self;

        @Override
        Service self() {
            return self;
        }

        @Async
        CompletableFuture<Thread> thread() {
            return CompletableFuture.completedFuture(Thread.currentThread());
        }
    }

    static class AsynchronousInACircle extends LooksItselfUp {
        @Async
        void later() {}
    }

    private ApplicationContextRunner application(Class<?> service) {
        return GuardsTest.application(fake, service, hold -> {})
                .withAllowCircularReferences(true)
                .withUserConfiguration(Interceptors.class)
                .withBean(ConcurrentMapCacheManager.class, () -> new ConcurrentMapCacheManager())
                .withBean(Partner.class);
    }

    private void theSchedulerAndThisReferenceAreGuarded(Job reference) throws InterruptedException {
        until(() -> fake.runs("job").contains(RunState.SUCCEEDED));
        reference.run();
        assertThat(fake.runs("job")).hasSize(2);
    }

    @ParameterizedTest
    @ValueSource(classes = {InjectsItself.class, LooksItselfUp.class, HasPartner.class, Asynchronous.class})
    void theOtherMethodsKeepTheirTransactionCacheAndRetries(Class<?> type) {
        application(type).run(context -> {
            var bean = context.getBean(Service.class);
            for (var reference : List.of(bean, bean.self())) {
                assertThat(reference.hasTransaction()).isTrue();
                assertThat(reference.lookUp()).isOne();
            }
            assertThat(bean.failOnce()).isOne();
            theSchedulerAndThisReferenceAreGuarded(bean.self());
        });
    }

    @Test
    void aBeanWithoutOtherInterceptorsIsGuardedInACircle() {
        application(OnlyGuarded.class)
                .run(context -> theSchedulerAndThisReferenceAreGuarded(context.getBean(Partner.class).job));
    }

    @Test
    void anotherMethodStaysAsynchronous() {
        application(Asynchronous.class)
                .run(context -> assertThat(
                                context.getBean(Asynchronous.class).thread().join())
                        .isNotSameAs(Thread.currentThread()));
    }

    @Test
    void aSecondProxyInACircleStopsTheApplication() {
        application(AsynchronousInACircle.class)
                .run(context -> assertThat(context).getFailure().hasStackTraceContaining("add @Lazy"));
    }
}
