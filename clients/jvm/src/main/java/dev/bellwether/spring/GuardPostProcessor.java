package dev.bellwether.spring;

import dev.bellwether.BellwetherException.Setting;
import dev.bellwether.Job;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.Advisor;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.AopInfrastructureBean;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.aop.support.StaticMethodMatcherPointcutAdvisor;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.beans.factory.config.EmbeddedValueResolver;
import org.springframework.beans.factory.config.SmartInstantiationAwareBeanPostProcessor;
import org.springframework.beans.factory.support.MergedBeanDefinitionPostProcessor;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.PriorityOrdered;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.format.annotation.DurationFormat;
import org.springframework.format.datetime.standard.DurationFormatterUtils;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.Schedules;
import org.springframework.util.Assert;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringValueResolver;

/**
 * Checks the annotated methods of each bean, and adds their guards to its proxy.
 *
 * <p>Its first two interfaces give it its place. Spring registers it before any bean can be scheduled. It then runs
 * after the post-processors that add transactions or retries, and before the one that schedules.
 */
final class GuardPostProcessor
        implements MergedBeanDefinitionPostProcessor,
                PriorityOrdered,
                SmartInstantiationAwareBeanPostProcessor,
                ApplicationListener<ContextRefreshedEvent> {
    private final Guards guards;
    private final ClassLoader classLoader;
    private final StringValueResolver placeholders;
    private final Map<String, String> methodOfJob = new ConcurrentHashMap<>();
    /** Beans of a short scope are created all the time. */
    private final Map<Class<?>, Set<Method>> annotatedMethods = new ConcurrentHashMap<>();
    // These two have an entry only while its bean is being created.
    private final Map<String, Object> earlyProxies = new ConcurrentHashMap<>();
    private final Map<String, Object> replacedBeans = new ConcurrentHashMap<>();

    GuardPostProcessor(Guards guards, ConfigurableBeanFactory beans) {
        this.guards = guards;
        classLoader = beans.getBeanClassLoader();
        placeholders = new EmbeddedValueResolver(beans);
    }

    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    @Override
    public void postProcessMergedBeanDefinition(RootBeanDefinition definition, Class<?> type, String beanName) {}

    /** In a circular reference, other beans get this reference, and it is the one that Spring keeps. */
    @Override
    public Object getEarlyBeanReference(Object bean, String beanName) {
        var proxy = guard(bean, beanName);
        if (!guardedMethods(bean).isEmpty()) {
            earlyProxies.put(beanName, proxy);
        }
        return proxy;
    }

    /** Spring passes a bean without its early proxy, and its scheduler would then call the bean itself. */
    @Override
    public Object postProcessAfterInitialization(Object bean, String beanName) {
        var early = earlyProxies.remove(beanName);
        if (early == null) {
            return guard(bean, beanName);
        }
        Assert.state(
                early == bean || AopProxyUtils.getSingletonTarget(early) == bean,
                "Bellwether cannot guard " + beanName + ": it is part of a circular reference, and has got a second"
                        + " proxy, as for @Async, @Repository or @Retryable; add @Lazy where it is injected");
        replacedBeans.put(beanName, bean);
        return early;
    }

    /** Spring accepts an early proxy only if the last post-processor returns the bean itself. */
    final class AfterScheduling implements MergedBeanDefinitionPostProcessor {
        @Override
        public void postProcessMergedBeanDefinition(RootBeanDefinition definition, Class<?> type, String beanName) {}

        @Override
        public Object postProcessAfterInitialization(Object bean, String beanName) {
            return Objects.requireNonNullElse(replacedBeans.remove(beanName), bean);
        }
    }

    /** A child context inherits no post-processors, but its events reach the parent. */
    @Override
    public void onApplicationEvent(ContextRefreshedEvent event) {
        var context = event.getApplicationContext();
        if (context.getBeanNamesForType(GuardPostProcessor.class, true, false).length > 0) {
            return;
        }
        for (String beanName : context.getBeanNamesForType(Object.class, true, false)) {
            var type = context.getType(beanName, false);
            Assert.state(
                    type == null || findAnnotated(type).isEmpty(),
                    "Bellwether cannot guard " + beanName
                            + ": it is in a child context; move it and @EnableScheduling to the parent");
        }
    }

    private Set<Method> guardedMethods(Object bean) {
        return bean instanceof AopInfrastructureBean
                ? Set.of()
                : annotatedMethods.computeIfAbsent(
                        AopProxyUtils.ultimateTargetClass(bean), GuardPostProcessor::findAnnotated);
    }

    private Object guard(Object bean, String beanName) {
        var methods = guardedMethods(bean);
        if (methods.isEmpty()) {
            return bean;
        }
        var factory = new ProxyFactory(bean);
        factory.setProxyTargetClass(true);
        Advised proxy = bean instanceof Advised existing && !existing.isFrozen() ? existing : factory;
        for (var method : methods) {
            String place = beanName + "." + method.getName();
            try {
                checkSignature(AopProxyUtils.ultimateTargetClass(bean), method);
                proxy.addAdvisor(0, advisor(method, guardOf(method, place)));
                proxy.addAdvisor(advisor(method, GuardedCall::aroundMethod));
            } catch (IllegalArgumentException | Setting mistake) {
                throw new IllegalStateException("Bellwether cannot guard " + place + ": " + mistake.getMessage());
            }
        }
        return proxy == factory ? factory.getProxy(classLoader) : bean;
    }

    private static Set<Method> findAnnotated(Class<?> type) {
        ReflectionUtils.MethodFilter isAnnotated = it -> AnnotatedElementUtils.hasAnnotation(it, Once.class)
                || AnnotatedElementUtils.hasAnnotation(it, LeaderOnly.class);
        return AnnotationUtils.isCandidateClass(type, Once.class)
                ? MethodIntrospector.selectMethods(type, isAnnotated)
                : Set.of();
    }

    private static void checkSignature(Class<?> type, Method method) {
        int modifiers = method.getModifiers();
        boolean isVisible = (modifiers & (Modifier.PUBLIC | Modifier.PROTECTED)) != 0
                || method.getDeclaringClass().getPackage() == type.getPackage();
        Assert.isTrue(
                isVisible
                        && (modifiers & (Modifier.PRIVATE | Modifier.STATIC | Modifier.FINAL)) == 0
                        && !Modifier.isFinal(type.getModifiers()),
                "Spring cannot proxy it; make the method public and not static, and neither it nor its class final (in"
                        + " Kotlin, use the kotlin-spring plugin or open)");
        Assert.isTrue(
                method.getReturnType() == void.class && method.getParameterCount() == 0,
                "it must do its work before it returns; give it no result and no parameters (in Kotlin, replace"
                        + " suspend with runBlocking)");
        Assert.isTrue(
                !AnnotatedElementUtils.hasAnnotation(method, Async.class)
                        && !AnnotatedElementUtils.hasAnnotation(type, Async.class),
                "its work would outlast the guard; remove @Async, and raise spring.task.scheduling.pool.size instead");
        Assert.isTrue(
                !AnnotatedElementUtils.isAnnotated(method, "jakarta.annotation.PostConstruct"),
                "@PostConstruct calls it without the guard; use @EventListener(ApplicationReadyEvent.class) instead");
        Assert.isTrue(
                !AnnotatedElementUtils.isAnnotated(method, "jakarta.annotation.PreDestroy"),
                "every replica would call it without the guard when it stops; remove @PreDestroy");
    }

    private MethodInterceptor guardOf(Method method, String place) {
        var schedules = AnnotatedElementUtils.getMergedRepeatableAnnotations(method, Scheduled.class, Schedules.class);
        Assert.notEmpty(schedules, "it has no schedule; add @Scheduled, or use the Sidecar bean instead");
        var once = AnnotatedElementUtils.findMergedAnnotation(method, Once.class);
        if (once == null) {
            return guards.leaderOnly(
                    place, schedules.stream().map(this::timingOf).toList());
        }
        Assert.isTrue(
                !AnnotatedElementUtils.hasAnnotation(method, LeaderOnly.class),
                "it has both @Once and @LeaderOnly; remove one");
        Assert.isTrue(schedules.size() == 1, "it has several schedules; give each its own method and job name");
        String name = placeholders.resolveStringValue(once.value());
        String first = methodOfJob.computeIfAbsent(name, it -> place);
        Assert.isTrue(first.equals(place), first + " has the same job name, so only one would run; rename one job");
        var scheduled = schedules.iterator().next();
        var schedule = Schedule.of(timingOf(scheduled));
        var ttl = ttlOf(once);
        Supplier<Job> job = () -> schedule.jobAt(name, Instant.now()).withTtl(ttl);
        job.get(); // A wrong name or ttl fails now, and not when the job is due.
        return guards.once(job, schedule != Schedule.DISABLED, scheduled.scheduler());
    }

    private Timing timingOf(Scheduled scheduled) {
        return new Timing(scheduled, placeholders, () -> guards.zoneOf(scheduled.scheduler()));
    }

    private Duration ttlOf(Once once) {
        try {
            return DurationFormatterUtils.detectAndParse(
                    placeholders.resolveStringValue(once.ttl()), DurationFormat.Unit.SECONDS);
        } catch (IllegalArgumentException mistake) {
            throw new IllegalArgumentException("ttl: " + mistake.getMessage() + "; write it like 30s or 5m");
        }
    }

    /** It matches by name, because a call can arrive as the method of an interface or a superclass. */
    @SuppressWarnings("serial")
    private static Advisor advisor(Method guarded, MethodInterceptor interceptor) {
        return new StaticMethodMatcherPointcutAdvisor(interceptor) {
            @Override
            public boolean matches(Method called, Class<?> type) {
                return called.getName().equals(guarded.getName()) && called.getParameterCount() == 0;
            }
        };
    }
}
