package dev.bellwether.spring;

import dev.bellwether.BellwetherException;
import dev.bellwether.Campaign;
import dev.bellwether.FakeSidecar;
import dev.bellwether.Job;
import dev.bellwether.Sidecar;
import dev.bellwether.Work;
import dev.bellwether.spring.BellwetherAutoConfiguration.Settings;
import java.lang.reflect.Method;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.aopalliance.intercept.MethodInterceptor;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.context.SmartLifecycle;
import org.springframework.scheduling.SchedulingAwareRunnable;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.SchedulingConfigurer;
import org.springframework.scheduling.config.ScheduledTaskRegistrar;
import org.springframework.scheduling.support.ScheduledMethodRunnable;
import org.springframework.util.Assert;

/** Runs the annotated methods of one application, and makes its shutdown wait for them. */
final class Guards implements SmartLifecycle, SchedulingConfigurer {
    private static final Log LOG = LogFactory.getLog("dev.bellwether");
    /** A healthy store decides in milliseconds. All other scheduled methods may have to wait for this time. */
    private static final Duration DECISION_WAIT = Duration.ofMillis(500);
    /**
     * A cancelled request loses its run if it was granted, so a shutdown gives it the sidecar's time for a response.
     */
    private static final Duration LAST_DECISION_WAIT = Duration.ofSeconds(5);

    private final Supplier<Sidecar> sidecar;
    private final Supplier<Settings> settings;

    private final Map<String, LeaderMethod> scopedMethods = new ConcurrentHashMap<>();
    /** The references are weak, because prototype beans come and go. */
    private final Set<LeaderMethod> leaderMethods =
            Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));

    private volatile boolean hasJobs;
    private volatile boolean hasLeaderWork;
    private volatile ScheduledTaskRegistrar registrar;

    // The monitor of this object guards the following fields.
    private final List<ScheduledRun> runs = new ArrayList<>();
    private Campaign campaign;
    private Thread startupCheck;
    private boolean isRunning;

    Guards(Supplier<Sidecar> sidecar, Supplier<Settings> settings) {
        this.sidecar = sidecar;
        this.settings = settings;
    }

    MethodInterceptor leaderOnly(String place, List<Timing> timings) {
        hasLeaderWork |= timings.stream().anyMatch(it -> !Scheduled.CRON_DISABLED.equals(it.cron));
        // After a refresh of its scope, Spring goes on calling the old instance of a bean beside the new one.
        var method = ScopedProxyUtils.isScopedTarget(place)
                ? scopedMethods.computeIfAbsent(place, it -> new LeaderMethod(place, timings))
                : new LeaderMethod(place, timings);
        leaderMethods.add(method);
        return call -> {
            var current = campaign();
            String whySkipped = current == null
                    ? "this process schedules no @LeaderOnly method at present, and so does not lead"
                    : method.call(current, hold -> GuardedCall.aroundInterceptors(call, hold));
            // The scheduler calls every replica, and calls again. Any other caller may count on this one call.
            if (whySkipped != null && (current == null || !isCalledByScheduler(call.getMethod()))) {
                LOG.warn(place + ": the call is skipped, because " + whySkipped);
            }
            return null;
        };
    }

    private String firstFault(Duration hangsAfter) {
        return List.copyOf(leaderMethods).stream()
                .map(method -> method.fault(hangsAfter))
                .filter(Objects::nonNull)
                .findFirst()
                .orElse(null);
    }

    MethodInterceptor once(Supplier<Job> currentJob, boolean isEnabled, String scheduler) {
        hasJobs |= isEnabled;
        return call -> {
            var job = currentJob.get();
            Assert.state(
                    isEnabled || sidecar.get() instanceof FakeSidecar,
                    job + " has no scheduled time, because its schedule is disabled; enable it to call the method");
            Work work = hold -> Assert.state(
                    GuardedCall.aroundInterceptors(call, hold),
                    job + " has not run, because another interceptor, such as ShedLock's, has skipped the method");
            if (Again.takeRequest()) {
                sidecar.get().once(job.again(), work);
            } else if (isCalledByScheduler(call.getMethod())) {
                runScheduled(job, work, task -> schedule(task, scheduler));
            } else if (!sidecar.get().once(job, work)) {
                LOG.info(job + ": the call is skipped, because this scheduled time has had its run, or a run is going");
            }
            return null;
        };
    }

    /** Any other caller expects that the work is done when the method returns, so its call is never deferred. */
    private static boolean isCalledByScheduler(Method method) {
        var frames = StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE)
                .walk(Stream::toList);
        int scheduler = frames.stream()
                .map(StackWalker.StackFrame::getDeclaringClass)
                .toList()
                .indexOf(ScheduledMethodRunnable.class);
        return scheduler > 0
                && frames.get(scheduler - 1).getMethodName().equals(method.getName())
                && method.getDeclaringClass()
                        .isAssignableFrom(frames.get(scheduler - 1).getDeclaringClass());
    }

    private void runScheduled(Job job, Work method, Executor scheduler) throws InterruptedException {
        ScheduledRun run;
        Duration wait;
        synchronized (this) {
            if (!isRunning) {
                LOG.info(job + ": the application is stopping, and leaves this run to another replica");
                return;
            }
            runs.removeIf(ScheduledRun::hasEnded);
            // During an outage, the waits of many jobs would add up.
            wait = runs.stream().anyMatch(ScheduledRun::isDeferred) ? Duration.ZERO : DECISION_WAIT;
            run = new ScheduledRun(sidecar.get(), job, method, scheduler);
            runs.add(run);
        }
        run.runOrDefer(wait);
    }

    private record QualifiedTask(Runnable task, String getQualifier) implements SchedulingAwareRunnable {
        @Override
        public void run() {
            task.run();
        }
    }

    private void schedule(Runnable task, String qualifier) {
        registrar.getScheduler().schedule(new QualifiedTask(task, qualifier), Instant.now());
    }

    /**
     * A scheduler keeps the zone that the JVM had when it was created. Spring's router hides the scheduler, but shows
     * its clock to a trigger, which here is never due.
     */
    ZoneId zoneOf(String qualifier) {
        var zone = new CompletableFuture<ZoneId>();
        if (registrar != null) {
            registrar.getScheduler().schedule(new QualifiedTask(() -> {}, qualifier), context -> {
                zone.complete(context.getClock().getZone());
                return null;
            });
        }
        return zone.getNow(ZoneId.systemDefault());
    }

    /** Returns null if this process schedules nothing for the leader. If it led, no process would do that work. */
    private synchronized Campaign campaign() {
        boolean mayLead = registrar != null && hasLeaderWork || sidecar.get() instanceof FakeSidecar;
        if (isRunning && mayLead && campaign == null) {
            var current = settings.get();
            campaign = sidecar.get().campaign(current.stopWithin());
            campaign.watch(() -> firstFault(current.hangsAfter()));
        }
        return campaign;
    }

    /** Spring calls this only if scheduling is enabled. */
    @Override
    public synchronized void configureTasks(ScheduledTaskRegistrar tasks) {
        registrar = tasks;
        if (hasLeaderWork) {
            // Only now is the zone of the scheduler known.
            List.copyOf(leaderMethods).forEach(LeaderMethod::expectNextCall);
            campaign();
        }
        if (hasJobs) {
            var checked = sidecar.get();
            startupCheck = new Thread(() -> check(checked), "bellwether-check");
            startupCheck.setDaemon(true);
            startupCheck.start();
        }
    }

    private static void check(Sidecar checked) {
        try {
            checked.checkJobs();
        } catch (BellwetherException failure) {
            LOG.error("@Once methods cannot run on this replica at present: " + failure.getMessage());
        } catch (InterruptedException stopped) {
            Thread.currentThread().interrupt();
        }
    }

    @Override
    public synchronized void start() {
        isRunning = true;
        campaign = null;
    }

    @Override
    public synchronized boolean isRunning() {
        return isRunning;
    }

    @Override
    public void stop() {
        var stopped = new CompletableFuture<Void>();
        stop(() -> stopped.complete(null));
        stopped.join();
    }

    /** Spring stops this bean first, and waits for the callback until spring.lifecycle.timeout-per-shutdown-phase. */
    @Override
    public synchronized void stop(Runnable callback) {
        isRunning = false;
        if (startupCheck != null) {
            startupCheck.interrupt();
        }
        runs.removeIf(ScheduledRun::hasEnded);
        var open = List.copyOf(runs);
        var last = campaign;
        var thread = new Thread(() -> drain(last, open, callback), "bellwether-shutdown");
        thread.setDaemon(true);
        thread.start();
    }

    private static void drain(Campaign last, List<ScheduledRun> open, Runnable callback) {
        long lastDecision = System.nanoTime() + LAST_DECISION_WAIT.toNanos();
        open.stream()
                .filter(run -> !run.isDeferred())
                .forEach(run -> LOG.info(run + ": the shutdown waits for this run"));
        try {
            if (last != null) {
                last.close();
            }
            open.forEach(run -> run.cancelAfter(Duration.ofNanos(lastDecision - System.nanoTime())));
            for (var run : open) {
                run.awaitEnd();
            }
        } catch (InterruptedException stopped) {
            Thread.currentThread().interrupt();
        } finally {
            callback.run();
        }
    }
}
