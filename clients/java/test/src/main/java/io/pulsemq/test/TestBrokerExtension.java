package io.pulsemq.test;

import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * A JUnit 5 and 6 extension that runs a {@link TestBroker} and passes it to parameters of that
 * type. With {@code @ExtendWith} on a class or {@code @RegisterExtension} on a static field, the
 * class's tests share one broker. On a method or an instance field, each test gets its own.
 */
public final class TestBrokerExtension
    implements BeforeAllCallback,
        BeforeEachCallback,
        AfterEachCallback,
        AfterAllCallback,
        ParameterResolver {
  private final String[] settings;
  private final int nodes;
  private final String[] topics;
  private TestBroker broker;

  /** The ID of the class or test that started the broker, and whose end stops it. */
  private String owner;

  /** Creates an extension for a broker with the default settings. */
  public TestBrokerExtension() {
    this(new String[0], 1, new String[0]);
  }

  private TestBrokerExtension(String[] settings, int nodes, String[] topics) {
    this.settings = settings;
    this.nodes = nodes;
    this.topics = topics;
  }

  /** Creates an extension for a broker with {@code key=value} settings from docs/CONFIG.md. */
  public static TestBrokerExtension withSettings(String... settings) {
    return new TestBrokerExtension(settings.clone(), 1, new String[0]);
  }

  /** Returns a copy that runs a cluster, for applications that ask for several replicas. */
  public TestBrokerExtension withNodes(int count) {
    return new TestBrokerExtension(settings, count, topics);
  }

  /** Returns a copy that creates these topics before the tests run. */
  public TestBrokerExtension withTopics(String... names) {
    return new TestBrokerExtension(settings, nodes, names.clone());
  }

  /** Returns the running broker. */
  public synchronized TestBroker broker() {
    if (broker == null) {
      throw new IllegalStateException("the broker runs only during tests and their setup methods");
    }
    return broker;
  }

  @Override
  public void beforeAll(ExtensionContext context) {
    start(context);
  }

  @Override
  public void beforeEach(ExtensionContext context) {
    start(context);
  }

  @Override
  public void afterEach(ExtensionContext context) {
    stop(context);
  }

  @Override
  public void afterAll(ExtensionContext context) {
    stop(context);
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == TestBroker.class;
  }

  @Override
  public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
    start(context);
    return broker();
  }

  private synchronized void start(ExtensionContext context) {
    if (broker == null) {
      broker = TestBroker.start(nodes, settings);
      owner = context.getUniqueId();
      broker.createTopics(topics);
    }
  }

  private synchronized void stop(ExtensionContext context) {
    if (broker != null && context.getUniqueId().equals(owner)) {
      broker.close();
      broker = null;
    }
  }
}
