package io.pulsemq.spring.boot;

import io.pulsemq.Compression;
import io.pulsemq.Position;
import io.pulsemq.spring.AckMode;
import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.ConstructorBinding;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.util.Assert;
import org.springframework.util.unit.DataSize;

/**
 * The configuration properties under {@code mq}. A misspelled property fails startup.
 *
 * @param bootstrapServers Broker addresses, as host:port, mq://host:port or mqs://host:port.
 * @param clientName Client name shown by brokers. Defaults to spring.application.name.
 * @param failFast Whether startup fails if no broker is reachable.
 * @param connectTimeout Timeout for one connection attempt, including TLS and authentication.
 * @param requestTimeout Maximum time to wait for a response.
 */
@ConfigurationProperties(prefix = "mq", ignoreUnknownFields = false)
public record MqProperties(
    @DefaultValue("localhost:9090") List<String> bootstrapServers,
    @Nullable String clientName,
    @DefaultValue("true") boolean failFast,
    @DefaultValue("5s") Duration connectTimeout,
    @DefaultValue("30s") Duration requestTimeout,
    @DefaultValue Producer producer,
    @DefaultValue Consumer consumer,
    @DefaultValue Listener listener,
    @DefaultValue Template template,
    @DefaultValue Security security,
    @DefaultValue Ssl ssl) {

  /**
   * The producer properties.
   *
   * @param batchSize Maximum number of messages in a batch.
   * @param batchBytes Maximum batch size before compression.
   * @param linger Time to wait for a batch to fill while the producer is busy.
   * @param compression Compression codec for batches.
   * @param bufferMemory Maximum size of unacknowledged messages before sends block.
   * @param deliveryTimeout Maximum time for a send, including retries.
   */
  public record Producer(
      @DefaultValue("8192") int batchSize,
      @DefaultValue("256KB") DataSize batchBytes,
      @DefaultValue("1ms") Duration linger,
      @DefaultValue("none") Compression compression,
      @DefaultValue("64MB") DataSize bufferMemory,
      @DefaultValue("30s") Duration deliveryTimeout) {}

  /**
   * The properties for consumer groups and queue groups.
   *
   * @param group Default group for listeners.
   * @param instanceId Instance ID for static membership in consumer groups.
   * @param start Where a group starts when it has no committed offset.
   * @param maxPollRecords Maximum number of messages per poll or batch listener call.
   * @param bufferMemory Prefetch buffer size of each consumer in a consumer group.
   * @param sessionTimeout Time without a heartbeat before a consumer is removed.
   * @param maxPollInterval Maximum time between polls before a consumer leaves its consumer group.
   * @param commitInterval Interval between background commits.
   * @param ackTimeout Lease duration in a queue group. Defaults to the topic's setting.
   * @param prefetch Maximum number of unacknowledged jobs from each broker. Adaptive by default.
   */
  public record Consumer(
      @Nullable String group,
      @Nullable String instanceId,
      @DefaultValue("earliest") Position.Edge start,
      @DefaultValue("500") int maxPollRecords,
      @DefaultValue("32MB") DataSize bufferMemory,
      @DefaultValue("30s") Duration sessionTimeout,
      @DefaultValue("5m") Duration maxPollInterval,
      @DefaultValue("1s") Duration commitInterval,
      @Nullable Duration ackTimeout,
      @Nullable Integer prefetch) {}

  /**
   * The listener container properties.
   *
   * @param concurrency Number of threads per listener.
   * @param ackMode When processed messages are committed or acknowledged.
   * @param autoStartup Whether listeners start with the application.
   * @param missingTopicsFatal Whether startup fails if a listener's topic does not exist.
   * @param shutdownTimeout Time to wait for listeners at shutdown before interrupting them.
   * @param observationEnabled Whether listener calls are timed and traced.
   * @param skipUndecodable Whether to skip messages that can be neither read nor dead-lettered.
   */
  public record Listener(
      @DefaultValue("1") int concurrency,
      @DefaultValue("batch") AckMode ackMode,
      @DefaultValue("true") boolean autoStartup,
      boolean missingTopicsFatal,
      @DefaultValue("20s") Duration shutdownTimeout,
      @DefaultValue("true") boolean observationEnabled,
      @Nullable Retry retry,
      boolean skipUndecodable) {
    /** Creates the properties. */
    @ConstructorBinding
    public Listener {}

    /** Creates properties that do not skip undecodable messages. */
    public Listener(
        int concurrency,
        AckMode ackMode,
        boolean autoStartup,
        boolean missingTopicsFatal,
        Duration shutdownTimeout,
        boolean observationEnabled,
        @Nullable Retry retry) {
      this(
          concurrency,
          ackMode,
          autoStartup,
          missingTopicsFatal,
          shutdownTimeout,
          observationEnabled,
          retry,
          false);
    }

    /**
     * The retry policy of the default error handler. If none of these properties is set, queue
     * groups use their topic's settings.
     *
     * @param maxAttempts Maximum number of attempts, including the first.
     * @param delay Delay before the first retry.
     * @param multiplier Factor by which the delay grows after each retry.
     * @param maxDelay Maximum delay between retries.
     */
    public record Retry(
        @DefaultValue("5") int maxAttempts,
        @DefaultValue("1s") Duration delay,
        @DefaultValue("1") double multiplier,
        @DefaultValue("1h") Duration maxDelay) {
      /** Validates the retry policy. */
      public Retry {
        Assert.isTrue(maxAttempts >= 1, "max-attempts is " + maxAttempts + ": must be at least 1");
        Assert.isTrue(multiplier >= 1, "multiplier is " + multiplier + ": must be at least 1");
        Assert.isTrue(
            !delay.isNegative() && delay.compareTo(maxDelay) <= 0,
            "delay is " + delay + ": must be between 0 and max-delay");
      }
    }
  }

  /**
   * The template properties.
   *
   * @param defaultTopic Topic for messages that do not specify one.
   * @param observationEnabled Whether sends are timed and traced.
   * @param typeHeader Whether to send the payload's type name in the pulsemq-type header.
   */
  public record Template(
      @Nullable String defaultTopic,
      @DefaultValue("true") boolean observationEnabled,
      boolean typeHeader) {
    /** Creates the properties. */
    @ConstructorBinding
    public Template {}

    /** Creates properties that do not send a type header. */
    public Template(@Nullable String defaultTopic, boolean observationEnabled) {
      this(defaultTopic, observationEnabled, false);
    }
  }

  /**
   * The authentication properties.
   *
   * @param enabled Whether to require TLS. If false, the credentials and SSL bundle are ignored. If
   *     unset, they are used when configured.
   * @param username User name to authenticate with.
   * @param password Password to authenticate with.
   * @param tokenFile Path to a bearer token file, which is reread for each authentication.
   * @param allowPlaintextToken Whether a token may be sent to another host without TLS.
   */
  public record Security(
      @Nullable Boolean enabled,
      @Nullable String username,
      @Nullable String password,
      @Nullable String tokenFile,
      boolean allowPlaintextToken) {
    @Override
    public String toString() {
      return "Security[enabled=" + enabled + ", username=" + username + "]";
    }
  }

  /**
   * The TLS properties.
   *
   * @param bundle SSL bundle with the CA and client certificates. Setting it enables TLS.
   */
  public record Ssl(@Nullable String bundle) {}
}
