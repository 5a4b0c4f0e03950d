package io.pulsemq;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.admin.Admin;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.internal.Address;
import io.pulsemq.internal.ClientSettings;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Require;
import io.pulsemq.producer.Producer;
import io.pulsemq.queue.QueueConsumer;
import java.time.Duration;
import java.util.List;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** The connections to one cluster. Thread-safe; an application needs one. */
public final class MqClient implements AutoCloseable {
  private final Cluster cluster;

  private MqClient(Cluster cluster) {
    this.cluster = cluster;
  }

  /**
   * Connects to {@code mq://host:port,host:port}, or {@code mqs://} for TLS; fails with the reason.
   */
  public static MqClient connect(String brokers) {
    return builder(brokers).connect();
  }

  /** Begins a client with other settings than the defaults. */
  public static Builder builder(String brokers) {
    return new Builder(brokers);
  }

  /** A producer with the default settings, for records that name no topic of their own. */
  public Producer producer(String topic) {
    return newProducer().topic(topic).build();
  }

  /** Begins a producer. */
  public Producer.Builder newProducer() {
    return new Producer.Builder(cluster);
  }

  /** A consumer of all partitions that the topic has now. It keeps no offsets. */
  public PartitionConsumer consumer(String topic, Position from) {
    List<Partition> partitions = admin().partitions(topic);
    PartitionConsumer consumer = newConsumer().build();
    consumer.assign(partitions, from);
    return consumer;
  }

  /** Begins a consumer whose partitions the application assigns. */
  public PartitionConsumer.Builder newConsumer() {
    return new PartitionConsumer.Builder(cluster);
  }

  /** A member of a stream group, with the default settings. */
  public GroupConsumer groupConsumer(String group, String... topics) {
    return newGroupConsumer(group).topics(topics).build();
  }

  /** Begins a member of a stream group. */
  public GroupConsumer.Builder newGroupConsumer(String group) {
    return new GroupConsumer.Builder(cluster, group);
  }

  /** A member of a queue group, with the default settings. */
  public QueueConsumer queueConsumer(String group, String... topics) {
    return newQueueConsumer(group).topics(topics).build();
  }

  /** Begins a member of a queue group. */
  public QueueConsumer.Builder newQueueConsumer(String group) {
    return new QueueConsumer.Builder(cluster, group);
  }

  /** Administration, with the request timeout as the limit of each call. */
  public Admin admin() {
    return new Admin(cluster, cluster.settings().requestTimeout());
  }

  /** Closes within 30 seconds. */
  @Override
  public void close() {
    close(Deadline.CLOSE_TIMEOUT);
  }

  /** Closes producers and consumers, without waiting for handlers, and then the connections. */
  public void close(Duration timeout) {
    cluster.close(Deadline.after(timeout));
  }

  /** The settings of a client. */
  public static final class Builder {
    private final Address.Seeds seeds;
    private String name = "pulsemq-java";
    private Duration connectTimeout = Duration.ofSeconds(5);
    private Duration requestTimeout = Duration.ofSeconds(30);
    private Duration keepalive = Duration.ofSeconds(3);
    private @Nullable Supplier<SSLContext> tls;
    private @Nullable Credentials credentials;
    private Interceptor interceptor = new Interceptor() {};

    private Builder(String brokers) {
      seeds = Address.parseSeeds(brokers);
      tls = seeds.tls() ? Tls::system : null;
    }

    /** What the broker's logs and its lists of members call this client. */
    public Builder name(String name) {
      Require.range("the length of name", name.getBytes(UTF_8).length, 0, 255);
      this.name = name;
      return this;
    }

    /** The limit of one attempt to connect, with TLS and login; 5 seconds by default. */
    public Builder connectTimeout(Duration timeout) {
      connectTimeout = Require.positive("connectTimeout", timeout);
      return this;
    }

    /** How long an answer may take; 30 seconds by default. */
    public Builder requestTimeout(Duration timeout) {
      requestTimeout = Require.positive("requestTimeout", timeout);
      return this;
    }

    /** The silence after which a broker is pinged, 3 seconds by default; three of them end it. */
    public Builder keepalive(Duration silence) {
      keepalive = Require.positive("keepalive", silence);
      return this;
    }

    /**
     * Turns TLS on, whatever the scheme. The supplier is asked for each connection; see {@link
     * Tls}.
     */
    public Builder tls(Supplier<SSLContext> context) {
      tls = context;
      return this;
    }

    /** What to log in with. */
    public Builder credentials(Credentials credentials) {
      this.credentials = credentials;
      return this;
    }

    /** Adds an interceptor, within those that were added before. */
    public Builder interceptor(Interceptor added) {
      interceptor = interceptor.andThen(added);
      return this;
    }

    /** Makes a client that connects when it is first used. */
    public MqClient build() {
      return new MqClient(
          new Cluster(
              new ClientSettings(
                  seeds.addresses(),
                  name,
                  connectTimeout,
                  requestTimeout,
                  keepalive,
                  tls,
                  credentials,
                  interceptor)));
    }

    /** Makes a client and tries each address once; fails with the reasons if none answers. */
    public MqClient connect() {
      MqClient client = build();
      try {
        Deadline.never().await(client.cluster.any());
        return client;
      } catch (MqException e) {
        client.close();
        throw e;
      }
    }
  }
}
