import dev.bellwether.Hold;
import dev.bellwether.spring.LeaderOnly;
import dev.bellwether.spring.Once;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.transaction.annotation.Transactional;

/** The application of spring.rs. Each run prints when it begins, and then writes a row in its transaction. */
@EnableAutoConfiguration
@EnableScheduling
class Replica {
    private static final long PID = ProcessHandle.current().pid();
    private final JdbcClient database;

    Replica(JdbcClient database) {
        this.database = database;
    }

    public static void main(String[] arguments) {
        var context = SpringApplication.run(Replica.class, arguments);
        context.getBean(Replica.class).onWorkdays();
        System.out.println("ready 0 " + PID);
    }

    private void begin(String job) {
        database.sql("INSERT INTO runs VALUES (?, ?)")
                .params(job, Hold.current().term())
                .update();
        System.out.println(job + " " + Hold.current().term() + " " + PID);
    }

    @Scheduled(cron = "*/15 * * * * *", zone = "Europe/Oslo")
    @Once(value = "report", ttl = "8s")
    @Transactional
    void report() throws InterruptedException {
        begin("report");
        while (Files.exists(Path.of("pause"))) {
            System.out.println("paused " + Hold.current().term() + " " + PID);
            Thread.sleep(200);
        }
    }

    @Scheduled(fixedRateString = "10s")
    @Once("rate")
    void rate() {
        begin("rate");
    }

    @Scheduled(fixedRateString = "100d")
    @Once("failing")
    @Transactional
    void fail() {
        begin("failing");
        throw new IllegalStateException("the work failed");
    }

    /** It fails on the replica that calls first in each period. */
    @Scheduled(fixedDelayString = "10s")
    @Once("delay")
    void delay() throws IOException {
        if (new File("tried-" + Hold.current().term()).createNewFile()) {
            throw new IllegalStateException("this replica cannot do the work");
        }
        begin("delay");
    }

    @Scheduled(fixedDelay = 500)
    @LeaderOnly
    void failOnTheLeader() {
        if (Files.exists(Path.of("fail"))) {
            throw new IllegalStateException("the leader cannot do the work");
        }
    }

    @Scheduled(cron = "0 0 0 * * ${workdays}", zone = "UTC")
    @Once("workdays")
    void onWorkdays() {}

    @Scheduled(fixedDelay = 500)
    @LeaderOnly
    void lead() {
        System.out.println("leading " + Hold.current().term() + " " + PID);
    }

    @Scheduled(fixedDelay = 500)
    void unguarded() {
        System.out.println("unguarded 0 " + PID);
    }
}
