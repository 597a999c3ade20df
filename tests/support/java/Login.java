import java.util.Properties;

/** Client settings for a SCRAM user whose password is its name. */
final class Login {
  private Login() {}

  static Properties of(String address, String user) {
    Properties settings = new Properties();
    settings.put("bootstrap.servers", address);
    settings.put("security.protocol", "SASL_PLAINTEXT");
    settings.put("sasl.mechanism", "SCRAM-SHA-256");
    settings.put(
        "sasl.jaas.config",
        "org.apache.kafka.common.security.scram.ScramLoginModule required"
            + " username=\"%s\" password=\"%s\";".formatted(user, user));
    return settings;
  }
}
