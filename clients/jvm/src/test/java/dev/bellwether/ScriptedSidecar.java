package dev.bellwether;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Function;

/** A server on loopback whose responses a test writes. */
public final class ScriptedSidecar implements AutoCloseable {
    public static final String GRANTED = http(200, "{'yours':true,'by':'a','slot':'2027-01-01T02:00:00Z'}");
    public static final String AWAY = http(503, "{'error':'the store is away'}");
    /** A connection is then closed without notice, as the sidecar closes an idle one. */
    static final int REQUESTS_PER_CONNECTION = 10;

    public final List<String> requests = new CopyOnWriteArrayList<>();
    final AtomicInteger connections = new AtomicInteger();
    private final ServerSocket server = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));

    public ScriptedSidecar(Function<String, String> respond) throws IOException {
        Threads.start("scripted", () -> {
            while (!server.isClosed()) {
                try (var socket = server.accept()) {
                    connections.incrementAndGet();
                    serve(socket, respond);
                } catch (IOException | UncheckedIOException closed) {
                    // The library has cancelled its request, or the test is over.
                }
            }
        });
    }

    private void serve(Socket socket, Function<String, String> respond) throws IOException {
        var input = new BufferedReader(new InputStreamReader(socket.getInputStream()));
        for (int served = 0; served < REQUESTS_PER_CONNECTION; served++) {
            var head = input.lines().takeWhile(line -> !line.isEmpty()).toList();
            if (head.isEmpty()) {
                return;
            }
            requests.add(head.get(0));
            String response = respond.apply(head.get(0));
            socket.getOutputStream().write(response.getBytes(StandardCharsets.UTF_8));
            if (!response.startsWith("HTTP/1.1")) {
                return;
            }
        }
    }

    public static String http(int status, String json) {
        return "HTTP/1.0 " + status + " -\r\nContent-Length: " + json.length() + "\r\n\r\n" + json.replace('\'', '"');
    }

    public static String leader(String request, int status, String fields) {
        return http(status, "{'owner':'" + parameter(request, "owner") + "','version':'1','term':7," + fields + "}");
    }

    public static String parameter(String request, String name) {
        return request.replaceAll(".*[?&]" + name + "=([^& ]*).*", "$1");
    }

    /** The timeout of the test limits the wait. */
    public static void until(BooleanSupplier condition) throws InterruptedException {
        while (!condition.getAsBoolean()) {
            Thread.sleep(10);
        }
    }

    public static <T> FutureTask<T> inThread(Callable<T> call) {
        var task = new FutureTask<>(call);
        Threads.start("test", task::run);
        return task;
    }

    public String api() {
        return "http://127.0.0.1:" + server.getLocalPort();
    }

    public Sidecar client() {
        return new Sidecar(api(), Duration.ofMinutes(1));
    }

    public List<String> requestsWith(String text) {
        return requests.stream().filter(it -> it.contains(text)).toList();
    }

    @Override
    public void close() throws IOException {
        server.close();
    }
}
