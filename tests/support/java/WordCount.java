import java.util.List;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/**
 * A Kafka Streams application that counts the words of USER-lines into USER-counts, exactly once.
 * It uses a repartition topic, and a state store with a changelog topic. It exits with status 0
 * after counting the word "end", or prints the causes of its failure and exits with status 1.
 *
 * <p>Arguments: ADDRESS USER STATE_DIRECTORY
 */
public final class WordCount {
  public static void main(String[] arguments) {
    String user = arguments[1];
    Properties settings = Login.of(arguments[0], user);
    settings.put("application.id", user + "-app");
    settings.put("state.dir", arguments[2]);
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    // Streams does not leave its group on closing, so a second run waits for this timeout.
    settings.put("session.timeout.ms", 6000);

    CompletableFuture<Throwable> outcome = new CompletableFuture<>();
    StreamsBuilder builder = new StreamsBuilder();
    builder
        .<String, String>stream(user + "-lines")
        .flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word)
        .count()
        .toStream()
        .peek(
            (word, count) -> {
              if (word.equals("end")) outcome.complete(null);
            })
        .mapValues(count -> Long.toString(count))
        .to(user + "-counts");

    Throwable failure;
    try (KafkaStreams streams = new KafkaStreams(builder.build(), settings)) {
      streams.setUncaughtExceptionHandler(
          error -> {
            outcome.complete(error);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
          });
      streams.start();
      failure = outcome.join();
    }
    for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
      System.out.println(cause);
    }
    System.exit(failure == null ? 0 : 1);
  }
}
