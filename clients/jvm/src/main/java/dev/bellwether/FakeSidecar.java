package dev.bellwether;

import dev.bellwether.BellwetherException.Busy;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;

/**
 * Replaces the sidecar in a test or on a laptop. It grants every request until it is told to refuse, and it ignores
 * schedules. Its holds outlast a pause in a debugger.
 */
public final class FakeSidecar extends Sidecar {
    /** Stands for the leadership where a method takes names. No job can have this name. */
    public static final String LEADERSHIP = "(leadership)";

    /** No test or debugging session lasts as long. */
    private static final Duration VALIDITY = Duration.ofDays(365);
    /** Even on a busy machine, the thread of a campaign notices a grant within this time. */
    private static final Duration GRANT_NOTICED = Duration.ofSeconds(10);
    /** An application on a laptop can run its jobs for weeks. */
    private static final int RUNS_MAX = 1000;

    /** How a run has ended. A run that was interrupted or taken away is lost. */
    public enum RunState {
        RUNNING,
        SUCCEEDED,
        FAILED,
        LOST
    }

    private final Object lock = new Object();
    private final Map<String, Hold> holds = new HashMap<>();
    private final Map<String, Deque<RunState>> runs = new HashMap<>();
    private final Map<String, Boolean> refused = new HashMap<>();
    private boolean refusesOthers;
    private long term;

    public FakeSidecar() {
        super("", Duration.ZERO);
        new Log("FakeSidecar").warn("there is no election, so every replica that uses the fake does the work");
    }

    /** Gives these jobs, or with no name everything, to another replica from now on. Current holds go on. */
    public void refuse(String... names) {
        setRefused(names, true);
    }

    /** Works like {@link #refuse}, and the current holds are lost before it returns. */
    public void takeAway(String... names) {
        synchronized (lock) {
            refuse(names);
            holds.forEach((name, hold) -> {
                if (names.length == 0 || List.of(names).contains(name)) {
                    hold.lose("the test has taken it away");
                }
            });
        }
    }

    /** Undoes {@link #refuse} and {@link #takeAway} for later holds. */
    public void grant(String... names) {
        setRefused(names, false);
    }

    /** Returns the states of the job's last 1,000 runs, the oldest first. */
    public List<RunState> runs(String job) {
        synchronized (lock) {
            return List.copyOf(runs.getOrDefault(job, new ArrayDeque<>()));
        }
    }

    @Override
    public void checkJobs() {}

    private void setRefused(String[] names, boolean isRefused) {
        synchronized (lock) {
            if (names.length == 0) {
                refused.clear();
                refusesOthers = isRefused;
            }
            List.of(names).forEach(name -> refused.put(name, isRefused));
            lock.notifyAll();
        }
    }

    private boolean isRefused(String name) {
        synchronized (lock) {
            return refused.getOrDefault(name, refusesOthers);
        }
    }

    @Override
    Claim leaderClaim(Requests requests, Duration stopWithin) {
        return new FakeClaim(requests.log, LEADERSHIP, Job.Repeats.NONE);
    }

    @Override
    Claim jobClaim(Requests requests, Job job) {
        return new FakeClaim(requests.log, job.name, job.repeats);
    }

    @Override
    Supplier<Deadline> leadershipExpectedBy() {
        return () -> Deadline.after(isRefused(LEADERSHIP) ? Duration.ZERO : GRANT_NOTICED);
    }

    private final class FakeClaim extends Claim {
        private final String name;
        private final Job.Repeats repeats;
        private Hold hold;

        FakeClaim(Log log, String name, Job.Repeats repeats) {
            super(log);
            this.name = name;
            this.repeats = repeats;
        }

        @Override
        Optional<Hold> acquire() throws InterruptedException {
            synchronized (lock) {
                while (isRefused(name) || holds.containsKey(name)) {
                    if (repeats == Job.Repeats.ANY) {
                        throw new Busy("job " + name + " cannot run now: the fake refuses it, or it is still running");
                    } else if (!name.equals(LEADERSHIP)) {
                        return Optional.empty();
                    }
                    lock.wait();
                }
                term = Math.max(term + 1, Instant.now().getEpochSecond());
                hold = new Hold(0, term, new Grant(Deadline.after(Duration.ZERO), VALIDITY));
                holds.put(name, hold);
                var states = runs.computeIfAbsent(name, it -> new ArrayDeque<>());
                states.add(RunState.RUNNING);
                if (states.size() > RUNS_MAX) {
                    states.removeFirst();
                }
                return Optional.of(hold);
            }
        }

        @Override
        void keep(Hold kept) {}

        @Override
        void release(Outcome outcome) {
            var state = switch (outcome) {
                case SUCCEEDED -> RunState.SUCCEEDED;
                case FAILED -> RunState.FAILED;
                default -> RunState.LOST;
            };
            synchronized (lock) {
                if (holds.remove(name, hold)) {
                    runs.get(name).removeLast();
                    runs.get(name).add(state);
                    lock.notifyAll();
                }
            }
        }
    }
}
