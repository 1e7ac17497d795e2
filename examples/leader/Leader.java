import dev.bellwether.Sidecar;
import java.time.Duration;

/** Work that only the leader does: one process of all replicas. */
class Leader {
    public static void main(String[] arguments) throws Exception {
        new Sidecar().lead(hold -> {
            while (!hold.await(Duration.ofMillis(100))) { // True as soon as this process must stop.
                System.out.println("one piece of work");
            }
        });
    }
}
