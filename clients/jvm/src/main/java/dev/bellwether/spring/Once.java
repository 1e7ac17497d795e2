package dev.bellwether.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Runs each scheduled time of a {@code @Scheduled} method on one replica. The schedule is a {@code cron}, a
 * {@code fixedRate} or a {@code fixedDelay}, with at least 10 seconds between two runs. The run encloses the
 * method's transaction.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface Once {
    /** The job's name: up to 63 of a-z, 0-9, - and _. It may contain placeholders. */
    String value();

    /**
     * How long a run lasts without a renewal, from {@code 2s} to {@code 1h}. The method itself may take longer. A run
     * survives an outage of half this time, and a crash delays the next run by up to this time.
     */
    String ttl() default "30s";
}
