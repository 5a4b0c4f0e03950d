import io.pulsemq.spring.boot.MqCustomizer;
import io.pulsemq.spring.listener.ContainerProperties;

/** Gives every listener the runner's timeouts. */
class Timeouts implements MqCustomizer {
  @Override
  public void customize(ContainerProperties containers) {
    containers.customizeStream(Sink::group);
    containers.customizeQueue(Sink::queue);
  }
}
