package io.pulsemq.spring.boot;

import io.pulsemq.Compression;
import io.pulsemq.Position;
import io.pulsemq.spring.AckMode;
import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.util.Assert;
import org.springframework.util.unit.DataSize;

/**
 * The properties under {@code mq}. One that is not known fails the start.
 *
 * @param bootstrapServers Brokers to begin with, as host:port, mq://host:port or mqs://host:port.
 * @param clientName What brokers call this client. Defaults to spring.application.name.
 * @param failFast Whether the start fails when no broker can be reached.
 * @param connectTimeout Limit of one attempt to connect, with TLS and login.
 * @param requestTimeout How long an answer may take.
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
   * Sending.
   *
   * @param batchSize Most records in a batch.
   * @param batchBytes Largest batch before compression.
   * @param linger How long a record waits for others while a batch is unanswered.
   * @param compression Codec of batches.
   * @param bufferMemory Size of the records that may be unacknowledged before sending blocks.
   * @param deliveryTimeout Time from the sending until a record has its result.
   */
  public record Producer(
      @DefaultValue("8192") int batchSize,
      @DefaultValue("256KB") DataSize batchBytes,
      @DefaultValue("1ms") Duration linger,
      @DefaultValue("none") Compression compression,
      @DefaultValue("64MB") DataSize bufferMemory,
      @DefaultValue("30s") Duration deliveryTimeout) {}

  /**
   * The members of groups.
   *
   * @param group Group of the listeners that name none.
   * @param instanceId Name of this instance, which makes the members of stream groups static.
   * @param start Where a group begins that has committed nothing.
   * @param maxPollRecords Most records in a poll, and so in a call of a batch listener.
   * @param bufferMemory Size of what a member of a stream group reads ahead.
   * @param sessionTimeout Silence after which a member is removed.
   * @param maxPollInterval Time that a stream listener may take before its member leaves.
   * @param commitInterval Time between commits in the background.
   * @param ackTimeout Length of a lease in a queue group. Defaults to that of the topic.
   * @param prefetch Messages that a queue listener has unsettled. By default it follows the pace.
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
   * The containers.
   *
   * @param concurrency Threads of each listener.
   * @param ackMode When the broker hears that a record is done.
   * @param autoStartup Whether listeners start with the application.
   * @param missingTopicsFatal Whether the start fails when a listener's topic does not exist.
   * @param shutdownTimeout How long a stop waits for listeners before it interrupts them.
   * @param observationEnabled Whether calls of listeners are timed and traced.
   */
  public record Listener(
      @DefaultValue("1") int concurrency,
      @DefaultValue("batch") AckMode ackMode,
      @DefaultValue("true") boolean autoStartup,
      boolean missingTopicsFatal,
      @DefaultValue("20s") Duration shutdownTimeout,
      @DefaultValue("true") boolean observationEnabled,
      @Nullable Retry retry) {

    /**
     * The back-off of the default error handler. Queue groups follow their topic unless one is set.
     *
     * @param maxAttempts Deliveries of a record before it is given up.
     * @param delay Wait before the second delivery.
     * @param multiplier Factor from one wait to the next.
     * @param maxDelay Longest wait.
     */
    public record Retry(
        @DefaultValue("5") int maxAttempts,
        @DefaultValue("1s") Duration delay,
        @DefaultValue("1") double multiplier,
        @DefaultValue("1h") Duration maxDelay) {
      /** Refuses what no back-off could follow. */
      public Retry {
        Assert.isTrue(maxAttempts >= 1, "max-attempts is " + maxAttempts + ": the least is 1");
        Assert.isTrue(multiplier >= 1, "multiplier is " + multiplier + ": the least is 1");
        Assert.isTrue(
            !delay.isNegative() && delay.compareTo(maxDelay) <= 0,
            "delay is " + delay + ": allowed is 0 to max-delay");
      }
    }
  }

  /**
   * The template.
   *
   * @param defaultTopic Topic of messages that name none.
   * @param observationEnabled Whether sends are timed and traced.
   */
  public record Template(
      @Nullable String defaultTopic, @DefaultValue("true") boolean observationEnabled) {}

  /**
   * Logging in.
   *
   * @param enabled True demands TLS. False leaves the login and the SSL bundle unused. By default
   *     whatever is set applies.
   * @param username User to log in as.
   * @param password Secret of the user.
   * @param tokenFile Path of a file with a bearer token, which is read anew for each login.
   */
  public record Security(
      @Nullable Boolean enabled,
      @Nullable String username,
      @Nullable String password,
      @Nullable String tokenFile) {
    @Override
    public String toString() {
      return "Security[enabled=" + enabled + ", username=" + username + "]";
    }
  }

  /**
   * TLS.
   *
   * @param bundle Name of the SSL bundle with the authorities and the client certificate. It turns
   *     TLS on.
   */
  public record Ssl(@Nullable String bundle) {}
}
