package shop;

import static org.assertj.core.api.Assertions.assertThat;

import dev.bellwether.FakeSidecar;
import dev.bellwether.FakeSidecar.RunState;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.ActiveProfiles;

@SpringBootTest(properties = "report.cron=-") // Only the test calls the job.
@ActiveProfiles("no-sidecar")
class JobsTest {
    @Test
    @DirtiesContext // The next test gets a new fake.
    void theReportIsSkippedIfAnotherReplicaRunsIt(@Autowired Jobs jobs, @Autowired FakeSidecar fake) {
        jobs.report();
        fake.refuse("nightly-report"); // From now on, another replica gets the job.
        jobs.report();
        assertThat(fake.runs("nightly-report")).containsExactly(RunState.SUCCEEDED);
    }
}
