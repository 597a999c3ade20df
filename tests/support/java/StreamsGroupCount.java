import java.time.Instant;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/**
 * A Kafka Streams application in a streams group (KIP-1071). It counts the values of NAME-words
 * exactly once, with a repartition topic and a state store, and writes every new count to
 * NAME-counts. It runs until its standard input is closed.
 *
 * <p>Arguments: BOOTSTRAP_SERVERS NAME STATE_DIRECTORY
 */
public final class StreamsGroupCount {
  public static void main(String[] arguments) throws Exception {
    String name = arguments[1];
    Properties settings = new Properties();
    settings.put("bootstrap.servers", arguments[0]);
    settings.put("application.id", name);
    settings.put("state.dir", arguments[2]);
    settings.put("group.protocol", "streams");
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("statestore.cache.max.bytes", 0);
    // With Kafka's defaults, the changelog would not be compacted for a week, and would then keep
    // each transaction's marker for a day.
    settings.put("topic.segment.ms", 10000);
    settings.put("topic.delete.retention.ms", 60000);
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);

    StreamsBuilder builder = new StreamsBuilder();
    builder
        .<String, String>stream(name + "-words")
        .groupBy((key, word) -> word)
        .count()
        .toStream()
        .mapValues(count -> Long.toString(count))
        .to(name + "-counts");

    try (KafkaStreams streams = new KafkaStreams(builder.build(), settings)) {
      streams.setUncaughtExceptionHandler(error -> StreamThreadExceptionResponse.REPLACE_THREAD);
      streams.setStateListener((state, old) -> System.out.println(Instant.now() + " " + state));
      streams.start();
      System.in.readAllBytes();
    }
  }
}
