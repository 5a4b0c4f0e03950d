package io.pulsemq.spring.boot.portable;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.pulsemq.MqClient;
import io.pulsemq.admin.NewQueue;
import io.pulsemq.admin.NewTopic;
import io.pulsemq.reply.Requester;
import io.pulsemq.spring.MqListener;
import io.pulsemq.spring.MqTemplate;
import java.time.Duration;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;

class DeclarationTest extends BootFixture {
  /** Depends on the client, so the client can't depend on its topic. */
  record Prices(MqClient client) {
    @Bean
    Requester requester() {
      return client.requester("prices.replies");
    }

    @Bean
    NewTopic replies() {
      return new NewTopic("prices.replies", 1);
    }
  }

  record Greeter(MqTemplate template) implements InitializingBean {
    @Bean
    static NewTopic greetings() {
      return new NewTopic("greetings", 1);
    }

    @Bean
    NewTopic farewells() {
      return new NewTopic("farewells", 1);
    }

    @Override
    public void afterPropertiesSet() {
      template.send("greetings", "hello").join();
    }
  }

  static class LazyCaller {
    final Requester requester;

    LazyCaller(@Lazy Requester requester) {
      this.requester = requester;
    }

    @Bean
    @Lazy
    static Requester requester(MqClient client) {
      return client.requester("late.dead");
    }
  }

  static class Refunds {
    final BlockingQueue<String> seen = new LinkedBlockingQueue<>();

    @MqListener(topic = "${queue}", group = "${queue}", queue = true)
    void refund(String order) {
      seen.add(order);
      throw new IllegalStateException("declined");
    }
  }

  @Test
  void aRequesterBeanFindsItsTopic() {
    runner.withUserConfiguration(Prices.class).run(c -> assertThat(c).hasBean("requester"));
  }

  @Test
  void aBeanCanSendWhileItIsInitialized() {
    runner
        .withUserConfiguration(Greeter.class)
        .run(c -> assertThat(c.getBean(MqClient.class).admin().topics()).contains("farewells"));
  }

  @Test
  void aQueueAppliesItsPolicyAndTheDefaults() {
    NewQueue queue =
        new NewQueue("events", "events")
            .withFilter("key=refund")
            .orderedByKey()
            .withMaxAttempts(2)
            .withBackoff(Duration.ofMillis(20), Duration.ofMinutes(1))
            .withDeadLetterTopic("failed");
    runner
        .withPropertyValues("queue=events")
        .withBean(Refunds.class)
        .withBean(NewQueue.class, () -> queue)
        .withBean(NewTopic.class, () -> new NewTopic("events", 2))
        .run(
            context -> {
              MqTemplate template = context.getBean(MqTemplate.class);
              template.send("events", "payment", "a");
              template.send("events", "refund", "b");
              template.send("events", "refund", "c");
              MqClient client = context.getBean(MqClient.class);
              read(client, "failed", 2);
              assertThat(context.getBean(Refunds.class).seen).containsExactly("b", "b", "c", "c");
              assertThat(client.admin().queueConfig("events"))
                  .containsEntry("queue.backoff.ms", "20ms,1m");
              assertThat(client.admin().partitions("events")).hasSize(2);
              assertThat(client.admin().describeTopic("events").settings())
                  .containsEntry("queue.max.deliveries", "10")
                  .containsEntry("dead.letter.topic", "events.dead");
            });
  }

  @Test
  void aRedeployAppliesHarmlessChangesAndKeepsAPause() {
    var queue = new NewQueue("emails", "senders").with("filter.backlog", "drop");
    runner
        .withBean(NewQueue.class, () -> queue.withFilter("key=a"))
        .run(context -> context.getBean(MqClient.class).admin().pauseQueue("senders"));
    runner
        .withBean(NewQueue.class, () -> queue.withFilter("key=b"))
        .run(c -> assertThat(c).getFailure().hasStackTraceContaining("UNCONFIRMED_DATA_LOSS"));
    runner
        .withBean(NewQueue.class, () -> queue.withFilter("key=a").withMaxAttempts(20))
        .run(
            context ->
                assertThat(context.getBean(MqClient.class).admin().queueConfig("senders"))
                    .containsEntry("paused", "true")
                    .containsEntry("filter", "key=a")
                    .containsEntry("queue.max.deliveries", "20"));
    assertThatThrownBy(() -> queue.with("paused", "false")).hasMessageContaining("resumeQueue");
  }

  @Test
  void invalidDeclarationsFailStartup() {
    var queue = new NewQueue(new NewTopic("bad", 1), "bad").withFilter("color");
    var declared = runner.withBean(NewQueue.class, () -> queue);
    declared.run(c -> assertThat(c).getFailure().hasMessageContainingAll("filter", "group 'bad'"));
    declared
        .withBean(NewTopic.class, () -> new NewTopic("bad", 2))
        .run(c -> assertThat(c).getFailure().hasMessageContaining("two definitions"));
    declared
        .withBean("other", NewQueue.class, () -> new NewQueue("other", "bad"))
        .run(c -> assertThat(c).getFailure().hasMessageContaining("different settings"));
  }

  @Test
  void aListenerWaitsForItsFilterIfTheBrokerStartsSecond() {
    runner
        .withBean(NewTopic.class, () -> new NewTopic("late", 1))
        .run(context -> context.getBean(MqTemplate.class).send("late", "payment", "a").join());
    BROKER.kill();
    runner
        .withPropertyValues("queue=late", "mq.fail-fast=false")
        .withUserConfiguration(LazyCaller.class)
        .withBean(Refunds.class)
        .withBean(NewQueue.class, () -> new NewQueue("late", "late").withFilter("key=refund"))
        .withBean(NewTopic.class, () -> new NewTopic("late.dead", 1))
        .run(
            context -> {
              MqTemplate template = context.getBean(MqTemplate.class);
              var sent = template.send("late.dead", "sent while the broker is down");
              BROKER.restart();
              assertThat(sent.join().offset()).isZero();
              var request = template.toRecord("late", "b").withKey("refund");
              context.getBean(LazyCaller.class).requester.request(request, TIMEOUT);
              assertThat(context.getBean(Refunds.class).seen.take()).isEqualTo("b");
            });
  }

  @Test
  void aRejectedDeclarationDoesNotBlockTheOthers() {
    BROKER.kill();
    runner
        .withPropertyValues("queue=valid", "mq.fail-fast=false")
        .withBean(Refunds.class)
        .withBean("a", NewQueue.class, () -> new NewQueue("valid", "typo").withFilter("color"))
        .withBean("b", NewQueue.class, () -> new NewQueue("valid", "valid"))
        .withBean(NewTopic.class, () -> new NewTopic("last", 1))
        .run(
            context -> {
              BROKER.restart();
              MqTemplate template = context.getBean(MqTemplate.class);
              assertThat(template.send("last", "a")).succeedsWithin(TIMEOUT);
              template.send("valid", "b");
              assertThat(context.getBean(Refunds.class).seen.take()).isEqualTo("b");
              assertThat(context.getBean(MqClient.class).admin().declarations().pendingGroups())
                  .containsExactly("typo");
            });
  }
}
