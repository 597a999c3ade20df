import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.tools.ConsumerPerformance;
import org.apache.kafka.tools.ProducerPerformance;

/**
 * Runs Kafka's performance tools concurrently in one JVM, so that they start and warm up only once.
 *
 * <p>Each line of input is a request: an id, a tool and its arguments, separated by tabs. When the
 * tool ends, the response line has the id, "ok" or "failed", and the tool's lines of output.
 */
public final class Driver {
  private static final InheritableThreadLocal<ByteArrayOutputStream> OUTPUT =
      new InheritableThreadLocal<>();
  private static final PrintStream RESPONSES = System.out;

  public static void main(String[] unused) throws Exception {
    System.setOut(
        new PrintStream(
            new OutputStream() {
              @Override
              public void write(int value) {
                OUTPUT.get().write(value);
              }
            }));
    Exit.setExitProcedure(
        (status, message) -> {
          throw new IllegalStateException("exit status " + status + ": " + message);
        });
    var requests = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = requests.readLine()) != null; ) {
      String[] fields = line.split("\t");
      new Thread(() -> respond(fields)).start();
    }
  }

  private static void respond(String[] request) {
    OUTPUT.set(new ByteArrayOutputStream());
    String[] arguments = Arrays.copyOfRange(request, 2, request.length);
    String status = "ok";
    try {
      switch (request[1]) {
        case "produce" -> ProducerPerformance.main(arguments);
        case "consume" -> ConsumerPerformance.main(arguments);
        case "probe" -> Probe.run(arguments[0], arguments[1], Integer.parseInt(arguments[2]), arguments[3]);
        case "stop-probe" -> Probe.isStopping = true;
        default -> throw new IllegalArgumentException("unknown tool " + request[1]);
      }
    } catch (Throwable error) {
      status = "failed";
      error.printStackTrace(System.out);
    }
    RESPONSES.println(request[0] + "\t" + status + "\t" + OUTPUT.get().toString().replace('\n', '\t'));
  }

  /**
   * Sends single records at a fixed rate until it is stopped, and prints each one's latency from
   * producer to consumer, in microseconds.
   *
   * <p>Kafka's EndToEndLatency waits for each record before it sends the next, so a stall counts
   * only once. Here latency counts from the time at which a record was due.
   */
  private static final class Probe {
    static volatile boolean isStopping;
    private static final long FIRST = -1;
    private static final long LAST = -2;

    static void run(String address, String topic, int rate, String payload) throws Exception {
      Map<String, Object> server = Map.of("bootstrap.servers", address);
      Map<String, Object> settings = Map.of("bootstrap.servers", address, "linger.ms", 0);
      try (var producer = new KafkaProducer<>(settings, new LongSerializer(), new StringSerializer());
          var consumer = new KafkaConsumer<>(server, new LongDeserializer(), new StringDeserializer())) {
        var partitions = List.of(new TopicPartition(topic, 0));
        consumer.assign(partitions);
        consumer.seekToBeginning(partitions);
        // The first record opens the connections and is not measured.
        producer.send(new ProducerRecord<>(topic, FIRST, payload)).get();
        while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {}

        long start = System.nanoTime();
        var latencies = CompletableFuture.supplyAsync(() -> receive(consumer, start));
        long sent = 0;
        do {
          long due = sent++ * 1_000_000_000L / rate;
          while (System.nanoTime() - start < due) {
            LockSupport.parkNanos(due - (System.nanoTime() - start));
          }
          producer.send(new ProducerRecord<>(topic, due, payload));
        } while (!isStopping);
        producer.send(new ProducerRecord<>(topic, LAST, payload)).get();
        if (latencies.get().size() != sent) {
          throw new IllegalStateException("received " + latencies.get().size() + " of " + sent + " records");
        }
        latencies.get().forEach(System.out::println);
      } finally {
        isStopping = false;
      }
    }

    private static List<Long> receive(KafkaConsumer<Long, String> consumer, long start) {
      var latencies = new ArrayList<Long>();
      while (true) {
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
          if (record.key() == LAST) {
            return latencies;
          }
          latencies.add((System.nanoTime() - start - record.key()) / 1000);
        }
      }
    }
  }
}
