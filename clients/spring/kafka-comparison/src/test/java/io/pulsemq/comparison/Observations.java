package io.pulsemq.comparison;

import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationHandler;
import io.micrometer.observation.ObservationRegistry;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.springframework.util.StringUtils;

/** Records the last word of each observation's name, such as "listener" or "template". */
final class Observations implements ObservationHandler<Observation.Context> {
  final List<String> started = new CopyOnWriteArrayList<>();

  Observations(ObservationRegistry registry) {
    registry.observationConfig().observationHandler(this);
  }

  @Override
  public boolean supportsContext(Observation.Context context) {
    return true;
  }

  @Override
  public void onStart(Observation.Context context) {
    started.add(StringUtils.unqualify(context.getName()));
  }
}
