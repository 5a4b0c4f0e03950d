package io.pulsemq;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.pulsemq.admin.Admin;
import io.pulsemq.consumer.ConsumerRecord;
import io.pulsemq.consumer.GroupConsumer;
import io.pulsemq.consumer.PartitionConsumer;
import io.pulsemq.internal.Address;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.ClientSettings;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Payloads;
import io.pulsemq.internal.PlaintextToken;
import io.pulsemq.internal.Require;
import io.pulsemq.producer.Producer;
import io.pulsemq.queue.QueueConsumer;
import io.pulsemq.reply.Requester;
import io.pulsemq.serialization.DeserializationException;
import io.pulsemq.serialization.Serializer;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** A client for one PulseMQ cluster. It is thread-safe, so an application needs only one. */
public class MqClient implements AutoCloseable {
  private final Cluster cluster;

  private MqClient(Cluster cluster) {
    this.cluster = cluster;
  }

  /**
   * Connects to a cluster with the default settings. The address is {@code
   * mq://host:port,host:port}, or {@code mqs://} for TLS.
   *
   * @throws MqException if no broker is reachable or authentication fails
   */
  public static MqClient connect(String brokers) {
    return builder(brokers).connect();
  }

  /** Returns a builder for a client with custom settings. */
  public static Builder builder(String brokers) {
    return new Builder(brokers);
  }

  /** Creates a producer with the default settings and the given default topic. */
  public Producer producer(String topic) {
    return newProducer().topic(topic).build();
  }

  /** Returns a builder for a producer. */
  public Producer.Builder newProducer() {
    return new Producer.Builder(cluster);
  }

  /**
   * Creates a consumer that reads all current partitions of a topic. It does not commit offsets.
   */
  public PartitionConsumer consumer(String topic, Position from) {
    List<Partition> partitions = admin().partitions(topic);
    PartitionConsumer consumer = newConsumer().build();
    consumer.assign(partitions, from);
    return consumer;
  }

  /** Returns a builder for a consumer whose partitions the application assigns. */
  public PartitionConsumer.Builder newConsumer() {
    return new PartitionConsumer.Builder(cluster);
  }

  /** Joins a consumer group with the default settings. */
  public GroupConsumer groupConsumer(String group, String... topics) {
    return newGroupConsumer(group).topics(topics).build();
  }

  /** Returns a builder for a consumer in a consumer group. */
  public GroupConsumer.Builder newGroupConsumer(String group) {
    return new GroupConsumer.Builder(cluster, group);
  }

  /** Joins a queue group as a worker with the default settings. */
  public QueueConsumer queueConsumer(String group, String... topics) {
    return newQueueConsumer(group).topics(topics).build();
  }

  /** Returns a builder for a worker in a queue group. */
  public QueueConsumer.Builder newQueueConsumer(String group) {
    return new QueueConsumer.Builder(cluster, group);
  }

  /**
   * Reads a message's value as the given type, using the client's serializer.
   *
   * @throws DeserializationException if the value is null or does not match the type
   */
  public <T> T decode(ConsumerRecord record, Class<T> type) {
    return cluster.settings().payloads().decode(record, type);
  }

  /**
   * Creates a requester that receives its replies on the given topic. Any number of requesters can
   * share that topic.
   */
  public Requester requester(String replyTopic) {
    return new Requester(this, replyTopic);
  }

  /**
   * Runs a function once, and atomically commits the messages that it sends and acknowledges. This
   * method returns when the commit is durable. If the function throws, the transaction aborts and
   * the exception propagates. A transaction covers nothing outside PulseMQ.
   *
   * <p>Any number of threads can call this. Up to 256 transactions write at a time, and the rest
   * wait. The broker must be at feature level 6.
   *
   * @throws TransactionAbortedException if a send or ack failed, or the broker rejected the commit
   * @throws OutcomeUnknownException if the transaction may have committed, for example because the
   *     thread was interrupted or the client was closed during the commit
   */
  public <E extends Exception> void transact(Transaction.Body<E> body) throws E {
    new Transaction(cluster, Duration.ZERO).run(body);
  }

  /**
   * Works like {@link #transact(Transaction.Body)}, and sets how long the transaction can stay open
   * after its first write reaches a broker. The default is 10 seconds, and the limit is the
   * broker's {@code transactions.timeout-max}.
   */
  public <E extends Exception> void transact(Duration timeout, Transaction.Body<E> body) throws E {
    new Transaction(cluster, Require.positive("timeout", timeout)).run(body);
  }

  /** Returns the admin API. Its calls use the client's request timeout. */
  public Admin admin() {
    return new Admin(cluster, cluster.settings().requestTimeout());
  }

  /** Closes the client, waiting up to 30 seconds. */
  @Override
  public void close() {
    close(Deadline.CLOSE_TIMEOUT);
  }

  /**
   * Closes the client's producers and consumers, and then its connections. It does not wait for
   * running handlers; close a consumer first if you need that.
   *
   * @throws io.pulsemq.producer.FlushException if sends have failed, and the application has
   *     received their errors neither from their futures nor from a flush or close
   */
  public void close(Duration timeout) {
    cluster.close(Deadline.after(timeout));
  }

  /** A builder for {@link MqClient}. */
  public static final class Builder {
    private final Address.Seeds seeds;
    private String name = "pulsemq-java";
    private Duration connectTimeout = Duration.ofSeconds(5);
    private Duration startupTimeout = Duration.ofSeconds(10);
    private Duration requestTimeout = Duration.ofSeconds(30);
    private @Nullable Duration keepalive;
    private @Nullable Supplier<SSLContext> tls;
    private @Nullable Credentials credentials;
    private Interceptor interceptor = new Interceptor() {};
    private Serializer serializer = Serializer.json();
    private boolean portMapped;
    private boolean allowPlaintextToken;

    private Builder(String brokers) {
      seeds = Address.parseSeeds(brokers);
      tls = seeds.tls() ? Tls::system : null;
    }

    /** Sets the client name that appears in broker logs and group listings. */
    public Builder name(String name) {
      Require.range("the client name's length in bytes", name.getBytes(UTF_8).length, 0, 255);
      this.name = name;
      return this;
    }

    /**
     * Sets the timeout for one connection attempt, including TLS and authentication. The default is
     * 5 seconds.
     */
    public Builder connectTimeout(Duration timeout) {
      connectTimeout = Require.positive("connectTimeout", timeout);
      return this;
    }

    /**
     * Sets how long {@link #connect} keeps retrying. Zero tries each address once. The default is
     * 10 seconds.
     */
    public Builder startupTimeout(Duration timeout) {
      startupTimeout = Require.within("startupTimeout", timeout, Duration.ZERO, Deadline.FOREVER);
      return this;
    }

    /**
     * Sets how long to wait for a response. The timeout restarts while a slow upload or download is
     * making progress. The default is 30 seconds.
     */
    public Builder requestTimeout(Duration timeout) {
      requestTimeout = Require.positive("requestTimeout", timeout);
      return this;
    }

    /**
     * Sets how long a connection can be idle before the client pings the broker. The connection is
     * closed after three such intervals without a response. The default is 3 seconds, and as little
     * as 1 second if a delivery or session timeout is short.
     */
    public Builder keepalive(Duration silence) {
      keepalive = Require.positive("keepalive", silence);
      return this;
    }

    /**
     * Enables TLS, even for an {@code mq://} address. The client calls the supplier for each new
     * connection. See {@link Tls}.
     */
    public Builder tls(Supplier<SSLContext> context) {
      tls = context;
      return this;
    }

    /**
     * Sets whether the bootstrap addresses are mapped ports that each lead to one broker. If so,
     * the client ignores the advertised address of a broker that it has reached through one.
     */
    public Builder portMapped(boolean mapped) {
      portMapped = mapped;
      return this;
    }

    /** Sets the credentials to authenticate with. */
    public Builder credentials(Credentials credentials) {
      this.credentials = credentials;
      return this;
    }

    /**
     * Sets whether a bearer token may be sent without TLS to a host other than loopback, for
     * example through a service mesh that encrypts it. By default, that is an error.
     */
    public Builder allowPlaintextToken(boolean allow) {
      allowPlaintextToken = allow;
      return this;
    }

    /** Adds an interceptor. Interceptors run in the order they were added. */
    public Builder interceptor(Interceptor added) {
      interceptor = interceptor.andThen(new GuardedInterceptor(added));
      return this;
    }

    /** Sets the serializer for objects. The default is {@link Serializer#json}. */
    public Builder serializer(Serializer serializer) {
      this.serializer = Objects.requireNonNull(serializer, "serializer");
      return this;
    }

    /**
     * Creates a client that connects on first use.
     *
     * @throws IllegalArgumentException if a bearer token would be sent unencrypted
     */
    public MqClient build() {
      var settings =
          new ClientSettings(
              seeds.addresses(),
              portMapped,
              name,
              connectTimeout,
              requestTimeout,
              keepalive,
              tls,
              credentials,
              allowPlaintextToken,
              interceptor,
              new Payloads(serializer));
      for (Address seed : seeds.addresses()) {
        Optional<String> objection = PlaintextToken.objection(settings, seed);
        if (objection.isPresent()) {
          throw new IllegalArgumentException(objection.get());
        }
      }
      return new MqClient(new Cluster(settings));
    }

    /**
     * Creates a client and connects it, retrying until the startup timeout.
     *
     * @throws MqException if no broker is reachable or authentication fails
     */
    public MqClient connect() {
      MqClient client = build();
      try {
        awaitBroker(client.cluster);
        return client;
      } catch (MqException e) {
        client.close();
        throw e;
      }
    }

    private void awaitBroker(Cluster cluster) {
      Deadline deadline = Deadline.after(startupTimeout);
      Backoff backoff = Backoff.retry();
      while (true) {
        try {
          Deadline.never().await(cluster.any());
          return;
        } catch (MqException e) {
          if (!e.retriable() || deadline.passed()) {
            throw e;
          }
          deadline.atMost(backoff.next(e)).sleep();
        }
      }
    }
  }
}
