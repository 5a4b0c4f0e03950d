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
  NewTopic mails() {
    return new NewTopic("mails", 2).with("dead.letter.topic", "mails.dead");
  }

  @Bean
  NewTopic deadMails() {
    return new NewTopic("mails.dead", 1);
  }

  @Bean
  ApplicationRunner replay(MqClient client) {
    return arguments -> {
      if (arguments.containsOption("replay")) {
        client.admin().replayDeadLetters("mails.dead");
      }
    };
  }
}
