package io.pulsemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.Position;
import io.pulsemq.reply.Requester;
import io.pulsemq.spring.listener.MqListenerContainer;
import io.pulsemq.spring.listener.MqListenerRegistry;
import jakarta.validation.Valid;
import jakarta.validation.constraints.Email;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.core.MethodParameter;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.messaging.Message;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.Payload;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.messaging.handler.invocation.HandlerMethodArgumentResolver;
import org.springframework.validation.beanvalidation.LocalValidatorFactoryBean;

class ListenerFeaturesTest extends BrokerFixture {
  record User(@Email String email) {}

  record Tenant(String name) {}

  @Test
  void anInvalidPayloadIsDeadLetteredWithoutItsValues() {
    context.registerBean(LocalValidatorFactoryBean.class);
    send(new User("secret"), new User("a@example.com"));
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(List<@Valid User> users) {
            seen.addAll(users);
          }
        });
    assertThat(take(1)).containsExactly(new User("a@example.com"));
    assertThat(deadLetter().header("mq-reason").orElseThrow())
        .contains("email violates Email")
        .doesNotContain("secret");
  }

  @Test
  void aCustomResolverSuppliesAnArgument() {
    properties.addArgumentResolver(
        new HandlerMethodArgumentResolver() {
          @Override
          public boolean supportsParameter(MethodParameter parameter) {
            return parameter.getParameterType() == Tenant.class;
          }

          @Override
          public Object resolveArgument(MethodParameter parameter, Message<?> message) {
            return new Tenant(message.getHeaders().get("tenant", String.class));
          }
        });
    template.send(template.toRecord(topic, new Order("a", 1)).withHeader("tenant", "acme"));
    listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(Tenant tenant, Order order) {
            seen.add(List.of(tenant, order));
          }
        });
    assertThat(take(1)).containsExactly(List.of(new Tenant("acme"), new Order("a", 1)));
  }

  @Test
  void sendToForwardsResultsAndRepliesToRequests() {
    String out = topic + ".out";
    client.admin().createTopic(out, 1);
    properties.setReplyTemplate(template);
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          @SendTo("${t}.out")
          Integer on(Order order) {
            return 12 / order.count();
          }
        });
    send(new Order("a", 2));
    assertThat(client.consumer(out, Position.EARLIEST).iterator().next().text()).isEqualTo("6");

    Requester requester = client.requester(out);
    assertThat(requester.request(topic, new Order("b", 3), int.class, PATIENCE).join())
        .isEqualTo(4);
    assertThatThrownBy(requester.request(topic, new Order("c", 0), int.class, PATIENCE)::join)
        .hasMessageContaining("/ by zero");

    template.send(template.toRecord(topic, new Order("d", 1)).withHeader("reply-to", "other"));
    assertThat(deadLetter().header("mq-reason").orElseThrow()).contains("must be one of");
  }

  @Test
  void listenersRunOnTheTaskExecutor() {
    properties.setTaskExecutor(new SimpleAsyncTaskExecutor("custom-"));
    send("one");
    listen(true, text -> seen.add(Thread.currentThread().getName()));
    assertThat(take(1)).containsExactly("custom-1");
  }

  @Test
  void anExecutorWithoutThreadsFailsTheStart() {
    properties.setTaskExecutor(Runnable::run);
    assertThatThrownBy(() -> listen(false, seen::add)).hasStackTraceContaining("free threads");
  }

  @Test
  void anUndecodableMessageWaitsForADeadLetterTopic() {
    client.admin().alterTopic(topic, Map.of(), "dead.letter.topic");
    MqListenerContainer container = listenAfterAnUndecodableMessage();
    eventually(() -> container.getRetries() > 0);
    assertThat(seen).isEmpty();
    assertThat(committed()).isZero();
    client.admin().alterTopic(topic, Map.of("dead.letter.topic", topic + ".dead"));
    assertThat(take(1)).containsExactly(new Order("a", 1));
    assertThat(deadLetter().text()).isEqualTo("<xml>");
  }

  @Test
  void anUndecodableJobIsSnoozedWithoutADeadLetterTopic() {
    client.admin().alterTopic(topic, Map.of(), "dead.letter.topic");
    send("<xml>");
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          void on(Order order) {
            seen.add(order);
          }
        });
    send(new Order("a", 1));
    take(1);
    eventually(() -> client.admin().describeQueue(topic).get(0).delayed() == 1);
  }

  @Test
  void tombstonesInAValidatedBatchAreNull() {
    context.registerBean(LocalValidatorFactoryBean.class);
    send(null, "{}");
    listen(
        new Object() {
          @MqListener(topic = "${t}", batch = true)
          void on(@Valid @Payload(required = false) List<User> users) {
            users.forEach(user -> seen.add(user == null));
          }
        });
    assertThat(take(2)).containsExactly(true, false);
  }

  @Test
  void anUndecodableMessageIsSkippedOnRequest() {
    client.admin().alterTopic(topic, Map.of(), "dead.letter.topic");
    properties.setSkipUndecodable(true);
    listenAfterAnUndecodableMessage();
    assertThat(take(1)).containsExactly(new Order("a", 1));
  }

  private MqListenerContainer listenAfterAnUndecodableMessage() {
    send("<xml>", new Order("a", 1));
    return listen(
        new Object() {
          @MqListener(topic = "${t}")
          void on(Order order) {
            seen.add(order);
          }
        });
  }

  @Test
  void aSnoozedJobKeepsItsAttempt() {
    var calls = new AtomicInteger();
    send("job");
    listen(
        new Object() {
          @MqListener(topic = "${t}", queue = true)
          void on(@Header(MqHeaders.DELIVERY_ATTEMPT) int attempt, Acknowledgment job) {
            seen.add(attempt);
            if (calls.incrementAndGet() == 1) {
              job.snooze(Duration.ofMillis(1));
            }
            job.acknowledge();
          }
        });
    assertThat(take(2)).containsExactly(1, 1);
  }

  /** A base class whose instances choose their topic. */
  public static class Parameterized {
    private final String topic;

    Parameterized(String topic) {
      this.topic = topic;
    }

    public String getTopic() {
      return topic;
    }

    @MqListener(topic = "#{__listener.topic}", autoStartup = "false")
    void on(Order order) {}

    @MqListener(topic = "${app.topics}", autoStartup = "false")
    void on(String text) {}
  }

  @Test
  void instancesAndOverloadsGetTheirOwnTopicsAndIds() {
    TestPropertyValues.of("app.topics[0]=a", "app.topics[1]=b").applyTo(context);
    listen(new Parameterized("first"));
    context.getAutowireCapableBeanFactory().initializeBean(new Parameterized("second"), "bean");
    assertThat(context.getBean(MqListenerRegistry.class).getListenerContainers())
        .extracting(each -> each.getEndpoint().id() + each.getEndpoint().topics())
        .containsExactly(
            "bean.on[first]", "bean.on-2[a, b]", "bean.on-3[second]", "bean.on-4[a, b]");
  }
}
