package io.pulsemq.spring.boot;

import java.lang.reflect.RecordComponent;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.apache.commons.logging.LogFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.PropertyMatches;
import org.springframework.boot.context.properties.bind.AbstractBindHandler;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.source.ConfigurationProperty;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName.Form;

/**
 * Lets an application keep its own properties under {@code mq}, such as {@code mq.topics.orders}.
 * An unknown property still fails startup if it looks like a misspelling of one of ours.
 */
final class ApplicationPropertiesHandler extends AbstractBindHandler {
  /** A shorter name, such as "url", is only two edits away from "ssl". */
  private static final int MISSPELLING_CHARS_MIN = 5;

  ApplicationPropertiesHandler(BindHandler parent) {
    super(parent);
  }

  @Override
  public void onFinish(
      ConfigurationPropertyName name,
      Bindable<?> target,
      BindContext context,
      @Nullable Object result)
      throws Exception {
    try {
      super.onFinish(name, target, context, result);
    } catch (UnboundConfigurationPropertiesException e) {
      if (target.getType().toClass() != MqProperties.class) {
        throw e;
      }
      Set<ConfigurationProperty> mistakes = new TreeSet<>(e.getUnboundProperties());
      mistakes.removeIf(property -> !isOurs(property.getName().getElement(1, Form.UNIFORM)));
      if (!mistakes.isEmpty()) {
        throw new UnboundConfigurationPropertiesException(mistakes);
      }
      LogFactory.getLog(MqProperties.class)
          .info(
              "PulseMQ does not use these properties: "
                  + e.getUnboundProperties().stream().map(ConfigurationProperty::getName).toList());
    }
  }

  private static boolean isOurs(String element) {
    return element.length() < MISSPELLING_CHARS_MIN
        ? Stream.of(MqProperties.class.getRecordComponents())
            .map(RecordComponent::getName)
            .anyMatch(element::equalsIgnoreCase)
        : PropertyMatches.forField(element, MqProperties.class).getPossibleMatches().length > 0;
  }
}
