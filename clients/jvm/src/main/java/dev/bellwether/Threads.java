package dev.bellwether;

/** The library's own threads, which never keep the JVM running. */
final class Threads {
    interface Task {
        void run() throws InterruptedException;
    }

    private Threads() {}

    static Thread start(String name, Task task) {
        var thread = new Thread(() -> runUntilInterrupted(task), "bellwether-" + name);
        thread.setDaemon(true);
        thread.start();
        return thread;
    }

    private static void runUntilInterrupted(Task task) {
        try {
            task.run();
        } catch (InterruptedException stopped) {
            Thread.currentThread().interrupt();
        }
    }

    static void stop(Thread thread) {
        thread.interrupt();
        uninterruptibly(thread::join);
    }

    /** Repeats the task after each interrupt, and leaves the interrupt to the caller. */
    static void uninterruptibly(Task task) {
        boolean wasInterrupted = Thread.interrupted();
        while (true) {
            try {
                task.run();
                break;
            } catch (InterruptedException interrupt) {
                wasInterrupted = true;
            }
        }
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
