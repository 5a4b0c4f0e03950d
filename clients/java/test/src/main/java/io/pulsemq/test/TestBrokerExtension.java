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
  private TestBroker broker;

  /** The ID of the class or test that started the broker, and whose end stops it. */
  private String owner;

  /** Creates an extension for a broker with the default settings. */
  public TestBrokerExtension() {
    this(new String[0]);
  }

  private TestBrokerExtension(String[] settings) {
    this.settings = settings;
  }

  /** Creates an extension for a broker with {@code key=value} settings from docs/CONFIG.md. */
  public static TestBrokerExtension withSettings(String... settings) {
    return new TestBrokerExtension(settings.clone());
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
      broker = TestBroker.start(settings);
      owner = context.getUniqueId();
    }
  }

  private synchronized void stop(ExtensionContext context) {
    if (broker != null && context.getUniqueId().equals(owner)) {
      broker.close();
      broker = null;
    }
  }
}
