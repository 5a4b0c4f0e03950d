package io.pulsemq.samples.mail;

import io.pulsemq.spring.MqListener;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.stereotype.Service;

/** Writes emails to the spool directory of a mail server. It fails if the directory is missing. */
@Service
class MailSender {
  private final Path spool;

  MailSender(@Value("${mail.spool}") String spool) {
    this.spool = Path.of(spool);
  }

  /** A redelivered email overwrites the same file, so this listener is idempotent. */
  @MqListener(topic = "emails", group = "senders", queue = true)
  void send(Mail mail) throws IOException {
    Files.writeString(spool.resolve(mail.id() + ".txt"), mail.text());
  }
}
