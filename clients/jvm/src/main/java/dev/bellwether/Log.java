package dev.bellwether;

import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.slf4j.helpers.NOPLogger;

/**
 * Writes to SLF4J if the application has it, and otherwise writes warnings to standard error. The JDK's own logging
 * drops messages once the JVM shuts down, which is when work is handed over.
 */
record Log(String subject) {
    private static final boolean HAS_SLF4J = hasSlf4j();

    /** A class of its own, so that {@link Log} loads without SLF4J. */
    private static final class Slf4j {
        static final Logger LOGGER = LoggerFactory.getLogger("dev.bellwether");
    }

    private static boolean hasSlf4j() {
        try {
            return !(Slf4j.LOGGER instanceof NOPLogger);
        } catch (LinkageError missing) {
            return false;
        }
    }

    void debug(String text) {
        if (HAS_SLF4J) {
            Slf4j.LOGGER.debug("{}: {}", subject, text);
        }
    }

    void info(String text) {
        if (HAS_SLF4J) {
            Slf4j.LOGGER.info("{}: {}", subject, text);
        }
    }

    void warn(String text) {
        if (HAS_SLF4J) {
            Slf4j.LOGGER.warn("{}: {}", subject, text);
        } else {
            System.err.println("bellwether: " + subject + ": " + text);
        }
    }
}
