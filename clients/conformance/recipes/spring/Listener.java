import io.pulsemq.spring.MqListener;
import java.util.List;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Import;

/** A batch listener in a consumer group. */
@EnableAutoConfiguration
@Import(Timeouts.class)
class PROGRAM {
  @MqListener(topic = "work", group = "work", batch = true, maxPollRecords = "100")
  void write(List<String> values) {
    Sink.work(values);
  }

  public static void main(String[] args) {
    SpringApplication.run(PROGRAM.class, args);
  }
}
