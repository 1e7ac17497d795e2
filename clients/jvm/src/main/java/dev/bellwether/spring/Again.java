package dev.bellwether.spring;

import dev.bellwether.BellwetherException.Busy;

/** Repeats the last run of a {@link Once} method, for example after it has failed. */
public final class Again {
    private static final ThreadLocal<Boolean> IS_REQUESTED = ThreadLocal.withInitial(() -> false);

    private Again() {}

    /**
     * Lets one call through although its scheduled time has had a run: {@code Again.run(reports::report)}.
     *
     * @throws Busy if the last run may still be going
     */
    public static void run(Runnable call) {
        IS_REQUESTED.set(true);
        try {
            call.run();
            if (IS_REQUESTED.get()) {
                throw new IllegalStateException(
                        "the call has reached no @Once method; call one of another bean, and not of a mock");
            }
        } finally {
            IS_REQUESTED.remove();
        }
    }

    static boolean takeRequest() {
        boolean isRequested = IS_REQUESTED.get();
        IS_REQUESTED.remove();
        return isRequested;
    }
}
