import com.sun.net.httpserver.HttpServer;
import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.jdbc.JdbcLockProvider;

/** A sidecar that leads while it holds a lock of ShedLock. Flags: --url, --name, --ttl, --retry (both in seconds), --identity, --http. */
final class ShedLockSidecar {
    private volatile Optional<SimpleLock> held = Optional.empty();
    private boolean stopped;

    public static void main(String[] arguments) throws IOException, InterruptedException {
        Map<String, String> flags = new HashMap<>();
        for (int flag = 0; flag < arguments.length; flag += 2) {
            flags.put(arguments[flag], arguments[flag + 1]);
        }
        ShedLockSidecar sidecar = new ShedLockSidecar();
        sidecar.serve(URI.create("http://" + flags.get("--http")), flags.get("--identity"));
        Runtime.getRuntime().addShutdownHook(new Thread(sidecar::release));
        HikariConfig pool = new HikariConfig();
        pool.setJdbcUrl(flags.get("--url"));
        pool.setMaximumPoolSize(1);
        LockProvider locks = new JdbcLockProvider(new HikariDataSource(pool));
        Duration ttl = Duration.ofSeconds(Long.parseLong(flags.get("--ttl")));
        Duration retry = Duration.ofSeconds(Long.parseLong(flags.get("--retry")));
        while (true) {
            // KeepAliveLockProvider also extends a lock after half of its time, but refuses times below 30 s.
            Duration pause = sidecar.lockOrExtend(locks, flags.get("--name"), ttl) ? ttl.dividedBy(2) : retry;
            Thread.sleep(pause.toMillis());
        }
    }

    private synchronized boolean lockOrExtend(LockProvider locks, String name, Duration ttl) {
        if (!stopped) {
            held = held.isPresent()
                    ? held.get().extend(ttl, Duration.ZERO)
                    : locks.lock(new LockConfiguration(Instant.now(), name, ttl, Duration.ZERO));
        }
        return held.isPresent();
    }

    private synchronized void release() {
        Optional<SimpleLock> lock = held;
        stopped = true;
        held = Optional.empty();
        lock.ifPresent(SimpleLock::unlock);
    }

    private void serve(URI address, String identity) throws IOException {
        // Otherwise the body waits 40 ms until the client has acknowledged the headers.
        System.setProperty("sun.net.httpserver.nodelay", "true");
        HttpServer server = HttpServer.create(new InetSocketAddress(address.getHost(), address.getPort()), 0);
        server.createContext("/leader", exchange -> {
            boolean leading = held.isPresent();
            byte[] body = ("{\"identity\":\"" + identity + "\",\"leading\":" + leading + "}").getBytes(StandardCharsets.UTF_8);
            try (exchange) {
                exchange.sendResponseHeaders(leading ? 200 : 503, body.length);
                exchange.getResponseBody().write(body);
            }
        });
        server.start();
    }
}
