import java.net.URI;
import java.net.http.*;
import java.util.Map;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.StringSerializer;

/** An idempotent producer writes a record once, although its answer is lost. */
public class Orders {
    public static void main(String[] args) throws Exception {
        Process quipu = new ProcessBuilder("quipu", "dev", "--ephemeral", "--listen=127.0.0.1:0", "--format=json", "--topic=orders:1")
            .redirectError(ProcessBuilder.Redirect.INHERIT).start();
        String ready = quipu.inputReader().readLine();

        HttpRequest fault = HttpRequest.newBuilder(URI.create(field(ready, "faults_url") + "/faults"))
            .header("Authorization", "Bearer " + field(ready, "faults_token"))
            .POST(HttpRequest.BodyPublishers.ofString("{\"fault\": \"lose-answer\"}")).build();
        HttpResponse<String> answer = HttpClient.newHttpClient().send(fault, HttpResponse.BodyHandlers.ofString());
        if (answer.statusCode() != 200) throw new AssertionError(answer.body());

        Map<String, Object> configs = Map.of("bootstrap.servers", field(ready, "bootstrap"));
        try (var producer = new KafkaProducer<>(configs, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("orders", "order-1", "tea")).get();
        }

        Process audit = new ProcessBuilder("quipu", "audit", "orders", "--id-key", "-b", field(ready, "bootstrap")).inheritIO().start();
        if (audit.waitFor() != 0) throw new AssertionError("the audit has found something");
        quipu.destroy();
    }

    static String field(String json, String name) {
        return json.replaceAll(".*\"" + name + "\":\"([^\"]*)\".*", "$1");
    }
}
