package dev.bellwether;

/** An error of this library. The exceptions of your work are passed on as they are. */
@SuppressWarnings("serial")
public abstract sealed class BellwetherException extends RuntimeException {
    private BellwetherException(String message, Throwable cause) {
        super(message, cause);
    }

    /** An argument or the address is wrong, or the sidecar lacks a permission or is too old. */
    public static final class Setting extends BellwetherException {
        Setting(String message) {
            super(message, null);
        }
    }

    /** The sidecar or its store does not respond. The work has not started. */
    public static final class Unavailable extends BellwetherException {
        Unavailable(String message) {
            super(message, null);
        }
    }

    /** A job cannot be repeated, because its last run may still be going. The work has not started. */
    public static final class Busy extends BellwetherException {
        Busy(String message) {
            super(message, null);
        }
    }

    /** The hold was lost before the work returned. The cause is the exception of the work, if it threw one. */
    public static final class Lost extends BellwetherException {
        Lost(String message, Throwable cause) {
            super(message, cause);
        }
    }
}
