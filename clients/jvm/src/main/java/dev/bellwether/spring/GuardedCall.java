package dev.bellwether.spring;

import dev.bellwether.Hold;
import java.util.LinkedHashSet;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.PriorityOrdered;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/**
 * A call of an annotated method under its hold. It keeps work that was stopped from committing. Spring would commit
 * after an {@link InterruptedException}, and after a method that has not noticed a loss.
 */
final class GuardedCall {
    private static final ThreadLocal<GuardedCall> CURRENT = new ThreadLocal<>();

    private final Hold hold;
    /** The guarded method that has called this one, or null. */
    private final GuardedCall outer = CURRENT.get();

    private boolean hasReachedMethod;

    private GuardedCall(Hold hold) {
        this.hold = hold;
    }

    /**
     * Runs the other interceptors, such as that of the transaction, and returns whether they have called the method.
     */
    static boolean aroundInterceptors(MethodInvocation call, Hold hold) throws Exception {
        var current = new GuardedCall(hold);
        CURRENT.set(current);
        try {
            proceed(call);
            return current.hasReachedMethod;
        } finally {
            CURRENT.set(current.outer);
        }
    }

    /** The innermost interceptor, whose unchecked exceptions roll back the method's own transaction. */
    static Object aroundMethod(MethodInvocation call) throws Exception {
        var hold = Hold.current();
        CURRENT.get().hasReachedMethod = true;
        try {
            hold.run(it -> proceed(call));
        } catch (RuntimeException rollsBack) {
            throw rollsBack;
        } catch (Exception failure) {
            if (failure instanceof InterruptedException || failure.getCause() instanceof InterruptedException) {
                Thread.currentThread().interrupt();
            }
            throwIfInterrupted(failure);
            throw failure;
        }
        throwIfInterrupted(null);
        return null;
    }

    private static void throwIfInterrupted(Exception cause) {
        if (Thread.currentThread().isInterrupted()) {
            // By this cause, the run counts as lost and not as failed.
            var interrupt = new InterruptedException().initCause(cause);
            throw new IllegalStateException("the method was interrupted, so its work may be incomplete", interrupt);
        }
    }

    private static void proceed(MethodInvocation call) throws Exception {
        try {
            call.proceed();
        } catch (Throwable failure) {
            ReflectionUtils.rethrowException(failure);
        }
    }

    /**
     * Covers the transactions of the services that the method calls. It adds itself to each transaction manager,
     * because Spring Boot adds listeners only to its own.
     */
    static final class Listener implements TransactionExecutionListener, BeanPostProcessor, PriorityOrdered {
        @Override
        public int getOrder() {
            return LOWEST_PRECEDENCE;
        }

        @Override
        public Object postProcessBeforeInitialization(Object bean, String beanName) {
            if (bean instanceof ConfigurableTransactionManager manager) {
                var listeners = new LinkedHashSet<>(manager.getTransactionExecutionListeners());
                listeners.add(this);
                manager.setTransactionExecutionListeners(listeners);
            }
            return bean;
        }

        @Override
        public void afterBegin(TransactionExecution transaction, Throwable failure) {
            if (failure == null && TransactionSynchronizationManager.isSynchronizationActive()) {
                for (var call = CURRENT.get(); call != null; call = call.outer) {
                    TransactionSynchronizationManager.registerSynchronization(new Check(call.hold));
                }
            }
        }
    }

    private record Check(Hold hold) implements TransactionSynchronization {
        @Override
        public void beforeCommit(boolean readOnly) {
            try {
                // Unlike isValid, this lets a leader finish its transaction in a planned stop.
                hold.run(it -> throwIfInterrupted(null));
            } catch (Exception stopped) {
                ReflectionUtils.rethrowRuntimeException(stopped);
            }
        }
    }
}
