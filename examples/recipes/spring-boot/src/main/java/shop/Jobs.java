package shop;

import dev.bellwether.spring.LeaderOnly;
import dev.bellwether.spring.Once;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

@Component
public class Jobs {
    private final long pid = ProcessHandle.current().pid();

    @Scheduled(cron = "${report.cron:0 0 4 * * *}", zone = "Europe/Oslo")
    @Once("nightly-report")
    public void report() {
        System.out.println("the report runs in process " + pid);
    }

    @Scheduled(fixedDelayString = "5s")
    @LeaderOnly
    public void sendInvoices() {
        System.out.println("invoices are sent by process " + pid);
    }
}
