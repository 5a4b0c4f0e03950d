package io.pulsemq.samples.mail;

import io.pulsemq.spring.MqListener;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.stereotype.Service;

/** Puts mails into the folder that a mail server takes them from; without the folder that fails. */
@Service
class MailSender {
  private final Path spool;

  MailSender(@Value("${mail.spool}") String spool) {
    this.spool = Path.of(spool);
  }

  /** A mail that comes twice writes the same file again. */
  @MqListener(topic = "mails", group = "senders", queue = true)
  void send(Mail mail) throws IOException {
    Files.writeString(spool.resolve(mail.id() + ".txt"), mail.text());
  }
}
