import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The Java counterpart of group_consumers.py, which describes the arguments, input and output. */
public class GroupConsumers extends Thread implements ConsumerRebalanceListener {
  private final Properties config = new Properties();
  private final String topic;
  private volatile boolean stopping;

  GroupConsumers(String name, String protocol, String[] arguments) {
    super(name);
    topic = arguments[2];
    config.put("bootstrap.servers", arguments[0]);
    config.put("group.id", arguments[1]);
    config.put("group.protocol", protocol);
    config.put("auto.offset.reset", "earliest");
    if (protocol.equals("classic")) {
      config.put("partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
      config.put("heartbeat.interval.ms", "200");
      config.put("session.timeout.ms", "600000");
    }
  }

  private void report(String event, Object detail) {
    System.out.println(getName() + " " + event + " " + detail);
  }

  @Override
  public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
    partitions.forEach(partition -> report("assigned", partition.partition()));
  }

  @Override
  public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
    partitions.forEach(partition -> report("revoked", partition.partition()));
  }

  @Override
  public void onPartitionsLost(Collection<TopicPartition> partitions) {
    partitions.forEach(partition -> report("lost", partition.partition()));
  }

  @Override
  public void run() {
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic), this);
      while (!stopping) {
        consumer.poll(Duration.ofMillis(100)).forEach(record -> report("read", record.value()));
      }
    }
  }

  public static void main(String[] arguments) throws InterruptedException {
    Map<String, GroupConsumers> members = new HashMap<>();
    for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
      String name = input.next();
      String command = input.next();
      if (command.equals("stop")) {
        members.get(name).stopping = true;
        members.get(name).join();
      } else {
        members.put(name, new GroupConsumers(name, command, arguments));
        members.get(name).start();
      }
    }
  }
}
