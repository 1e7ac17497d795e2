package dev.bellwether.spring;

import dev.bellwether.Sidecar;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.convert.DurationUnit;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Role;
import org.springframework.util.Assert;

/** Turns {@link Once} and {@link LeaderOnly} on, and provides a {@link Sidecar} unless the application has its own. */
@AutoConfiguration
@EnableConfigurationProperties(BellwetherAutoConfiguration.Settings.class)
public final class BellwetherAutoConfiguration {
    /** Scheduled methods wait in the background, so they can give a late sidecar as long as any other outage. */
    private static final Duration START_TIMEOUT = Duration.ofMinutes(1);

    /** Spring also takes {@code api} from BELLWETHER_API, and ignores the sidecar's other variables. */
    @ConfigurationProperties(prefix = "bellwether", ignoreUnknownFields = false)
    record Settings(
            @DefaultValue("") String api,

            @DefaultValue("30s") @DurationUnit(ChronoUnit.SECONDS)
            Duration stopWithin,

            @DefaultValue("30m") @DurationUnit(ChronoUnit.SECONDS)
            Duration hangsAfter) {
        Settings {
            Assert.isTrue(hangsAfter.toSeconds() > 0, "bellwether.hangs-after is too short; use a time such as 30m");
        }
    }

    BellwetherAutoConfiguration() {}

    @Bean
    @ConditionalOnMissingBean
    Sidecar bellwetherSidecar(Settings settings) {
        return new Sidecar(settings.api(), START_TIMEOUT);
    }

    /** A post-processor needs this bean before the application's beans may be created, so it gets them later. */
    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static Guards bellwetherGuards(ObjectProvider<Sidecar> sidecar, ObjectProvider<Settings> settings) {
        return new Guards(sidecar::getObject, settings::getObject);
    }

    @Bean
    static GuardPostProcessor bellwetherPostProcessor(Guards guards, ConfigurableBeanFactory beans) {
        return new GuardPostProcessor(guards, beans);
    }

    @Bean
    static GuardPostProcessor.AfterScheduling bellwetherLastPostProcessor(GuardPostProcessor first) {
        return first.new AfterScheduling();
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.transaction.TransactionExecutionListener")
    static class Transactions {
        @Bean
        static GuardedCall.Listener bellwetherTransactionListener() {
            return new GuardedCall.Listener();
        }
    }
}
