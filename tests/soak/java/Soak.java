// Runs all Java workloads: Soak DIRECTORY BOOTSTRAP NAME:KIND:INPUTS:OUTPUT...

import java.nio.file.Path;
import java.util.*;

public final class Soak {
    public static void main(String[] arguments) throws Exception {
        for (var description : Arrays.copyOfRange(arguments, 2, arguments.length)) {
            var workload = new Workload(Path.of(arguments[0]), arguments[1], description);
            new Thread(() -> run(workload)).start();
        }
    }

    private static void run(Workload workload) {
        var threads = clients(workload.kind).stream().map(client -> new Thread(() -> workload.keepRunning(client))).toList();
        threads.forEach(Thread::start);

        try {
            for (var thread : threads) thread.join();
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
        workload.note("finished", List.of());
    }

    private static List<Workload.Client> clients(String kind) {
        return switch (kind) {
            case "idempotent" -> List.of(Writers::idempotent);
            case "transactional" -> List.of(Writers::transactional);
            case "transform" -> List.of(Writers::transform);
            case "classic", "consumer" -> List.of(Members::resident, Members::visitor);
            case "share" -> List.of(Members::share);
            case "streams" -> List.of(Counting::count, Counting::watch);
            default -> throw new IllegalArgumentException("unknown kind of workload: " + kind);
        };
    }
}
