package dev.bellwether;

import static dev.bellwether.ScriptedSidecar.inThread;
import static dev.bellwether.ScriptedSidecar.until;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import dev.bellwether.BellwetherException.Lost;
import dev.bellwether.FakeSidecar.RunState;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;

class HoldTest {
    private static final Duration HOUR = Duration.ofHours(1);
    private static final Job JOB = Job.every("report", HOUR);
    private final FakeSidecar fake = new FakeSidecar();

    @Test
    void aRenewalAfterAPauseDoesNotReviveTheHold() {
        var hold = new Hold(0, 1, new Grant(Deadline.after(Duration.ofMinutes(-46)), HOUR));
        hold.extend(new Grant(Deadline.after(Duration.ZERO), HOUR));
        assertThat(hold.isValid()).isFalse();
        assertThat(hold.remaining()).isZero();
    }

    @Test
    void aLossInterruptsTheCallersThreadOnlyWhileItWorks() {
        var caller = Thread.currentThread();
        assertThatThrownBy(() -> fake.once(JOB, hold -> {
                    assertThat(Hold.current()).isSameAs(hold);
                    fake.takeAway();
                    assertThat(caller.isInterrupted()).isTrue();
                    assertThat(hold.await(HOUR)).isTrue();
                }))
                .isInstanceOf(Lost.class);
        assertThat(Thread.interrupted()).isFalse();
        assertThat(fake.runs("report")).containsExactly(RunState.LOST);
        assertThatThrownBy(Hold::current).isInstanceOf(IllegalStateException.class);
    }

    @Test
    void anErrorIsAFailureAndAPendingInterruptIsNoSuccess() {
        assertThatThrownBy(() -> fake.once(JOB, hold -> {
                    throw new StackOverflowError();
                }))
                .isInstanceOf(StackOverflowError.class);
        assertThatThrownBy(() -> fake.once(JOB, hold -> Thread.currentThread().interrupt()))
                .isInstanceOf(InterruptedException.class);
        assertThat(fake.runs("report")).containsExactly(RunState.FAILED, RunState.LOST);
    }

    @Test
    void theLossOfAJobDoesNotHideThatOfTheLeadershipAroundIt() {
        try (var campaign = fake.campaign()) {
            assertThatThrownBy(() -> campaign.runIfLeader(leader -> {
                        assertThatThrownBy(() -> fake.once(JOB, run -> fake.takeAway()))
                                .isInstanceOf(Lost.class);
                        assertThat(Thread.currentThread().isInterrupted()).isTrue();
                    }))
                    .isInstanceOf(Lost.class);
        }
    }

    @Test
    void aClosedCampaignIsReleasedAfterItsWorkAndStartsNoOther() throws Exception {
        var campaign = fake.campaign();
        var events = new CopyOnWriteArrayList<String>();
        campaign.runIfLeader(hold -> {
            inThread(() -> {
                campaign.close();
                return events.add("closed");
            });
            assertThat(hold.await(HOUR)).isTrue();
            assertThat(inThread(() -> campaign.runIfLeader(it -> events.add("new")))
                            .get())
                    .isFalse();
            Thread.sleep(200);
            campaign.runIfLeader(it -> events.add("nested"));
        });
        until(() -> events.contains("closed"));
        assertThat(events).containsExactly("nested", "closed");
    }

    /** Work that calls System.exit waits like this for a shutdown hook that closes the campaign. */
    @Test
    void closingGivesUpOnWorkThatWaitsForItButKeepsOthersOut() throws Exception {
        var campaign = fake.campaign(Duration.ZERO);
        assertThat(campaign.runIfLeader(hold -> {
                    CompletableFuture.runAsync(campaign::close).join();
                    assertThat(fake.runs(FakeSidecar.LEADERSHIP)).containsExactly(RunState.RUNNING);
                }))
                .isTrue();
    }
}
