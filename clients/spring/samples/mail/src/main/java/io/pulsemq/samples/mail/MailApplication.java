package io.pulsemq.samples.mail;

import io.pulsemq.MqClient;
import io.pulsemq.admin.NewTopic;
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
  NewTopic emails() {
    return new NewTopic("emails", 2).with("dead.letter.topic", "emails.dead");
  }

  @Bean
  NewTopic deadEmails() {
    return new NewTopic("emails.dead", 1);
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
