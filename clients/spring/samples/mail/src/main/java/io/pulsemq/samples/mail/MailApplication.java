package io.pulsemq.samples.mail;

import io.pulsemq.MqClient;
import io.pulsemq.admin.NewQueue;
import io.pulsemq.admin.NewTopic;
import java.time.Duration;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** Processes a queue of emails. With {@code --replay}, it first replays the dead-lettered ones. */
@SpringBootApplication
public class MailApplication {
  public static void main(String[] args) {
    SpringApplication.run(MailApplication.class, args);
  }

  @Bean
  NewQueue emails() {
    return new NewQueue(new NewTopic("emails", 2), "senders")
        .withMaxAttempts(3)
        .withBackoff(Duration.ofMillis(200), Duration.ofMillis(400));
  }

  @Bean
  ApplicationRunner replay(MqClient client) {
    return arguments -> {
      if (arguments.containsOption("replay")) {
        client.admin().replayDeadLetters("emails.dead");
      }
    };
  }
}
