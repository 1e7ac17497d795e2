package dev.bellwether;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The sidecar keeps the lead after work has returned, because a loop may begin it again. So it must learn when the JVM
 * exits.
 */
final class ExitReports {
    /** For each address, the request for the last work that has returned. */
    private static final Map<String, Threads.Task> REPORTS = new ConcurrentHashMap<>();

    private ExitReports() {}

    static void add(String address, Threads.Task report) throws InterruptedException {
        if (REPORTS.put(address, report) != null) {
            return;
        }
        try {
            Runnable last = () -> Threads.uninterruptibly(REPORTS.get(address));
            Runtime.getRuntime().addShutdownHook(new Thread(last, "bellwether-exit"));
        } catch (IllegalStateException exitsAlready) {
            report.run();
        }
    }
}
