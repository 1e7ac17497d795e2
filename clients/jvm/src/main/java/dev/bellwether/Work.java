package dev.bellwether;

/** Code that runs in one process at a time. It must return soon after its thread is interrupted. */
@FunctionalInterface
public interface Work {
    void run(Hold hold) throws Exception;
}
