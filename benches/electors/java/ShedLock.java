import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.jdbc.JdbcLockProvider;

/** Scheduled runs that three replicas ask for, one after the other, by ShedLock on PostgreSQL. Arguments: JDBC URL, runs. */
final class ShedLock {
    private static final int REPLICAS = 3;
    private static final Duration DAY = Duration.ofDays(1);
    private static final String TABLE =
            "CREATE TABLE shedlock (name VARCHAR(64) PRIMARY KEY, lock_until TIMESTAMP NOT NULL,"
                    + " locked_at TIMESTAMP NOT NULL, locked_by VARCHAR(255) NOT NULL)";

    public static void main(String[] arguments) throws SQLException {
        String url = arguments[0];
        int runs = Integer.parseInt(arguments[1]);
        try (Connection connection = DriverManager.getConnection(url);
                Statement statement = connection.createStatement()) {
            statement.execute(TABLE);
        }
        List<HikariDataSource> pools = new ArrayList<>();
        List<JdbcLockProvider> replicas = new ArrayList<>();
        for (int replica = 0; replica < REPLICAS; replica++) {
            HikariConfig config = new HikariConfig();
            config.setJdbcUrl(url);
            config.setMaximumPoolSize(1);
            pools.add(new HikariDataSource(config));
            replicas.add(new JdbcLockProvider(pools.get(replica)));
        }
        List<Long> granted = new ArrayList<>();
        List<Long> refused = new ArrayList<>();
        List<Long> ended = new ArrayList<>();
        // Counted over both halves, because a connection that stays open reports its transactions late.
        long before = transactions(url);
        // The first half warms up the virtual machine.
        for (int run = 0; run < 2 * runs; run++) {
            if (run == runs) {
                granted.clear();
                refused.clear();
                ended.clear();
            }
            Instant now = Instant.EPOCH.plus(DAY.multipliedBy(run));
            ClockProvider.setClock(Clock.fixed(now, ZoneOffset.UTC));
            SimpleLock held = null;
            for (int replica = 0; replica < REPLICAS; replica++) {
                // Without a time to keep it, a lock that was let go of is given out again.
                LockConfiguration lock = new LockConfiguration(now, "nightly", DAY.dividedBy(2), DAY.dividedBy(2));
                long asked = System.nanoTime();
                Optional<SimpleLock> answer = replicas.get((run + replica) % REPLICAS).lock(lock);
                (answer.isPresent() ? granted : refused).add(System.nanoTime() - asked);
                held = answer.orElse(held);
            }
            long asked = System.nanoTime();
            held.unlock();
            ended.add(System.nanoTime() - asked);
        }
        if (granted.size() != runs) {
            throw new IllegalStateException(granted.size() + " of " + runs + " runs were given out");
        }
        pools.forEach(HikariDataSource::close);
        double each = (double) (transactions(url) - before) / (2 * runs);
        System.out.printf("%.1f %.3f %.3f %.3f%n", each, median(granted), median(refused), median(ended));
    }

    private static double median(List<Long> nanoseconds) {
        return nanoseconds.stream().sorted().skip(nanoseconds.size() / 2).findFirst().orElseThrow() / 1e6;
    }

    /** What was committed, without what this asks itself. A connection tells its numbers when it has nothing to do. */
    private static long transactions(String url) throws SQLException {
        try (Connection connection = DriverManager.getConnection(url);
                Statement statement = connection.createStatement()) {
            Thread.sleep(1500);
            ResultSet counted = statement.executeQuery(
                    "SELECT xact_commit FROM pg_stat_database WHERE datname = current_database()");
            counted.next();
            return counted.getLong(1);
        } catch (InterruptedException stopped) {
            throw new IllegalStateException(stopped);
        }
    }
}
