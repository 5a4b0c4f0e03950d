package io.pulsemq.boot3;

import static org.assertj.core.api.Assertions.assertThat;

import io.pulsemq.boot3.ShopApplication.Order;
import io.pulsemq.spring.MqTemplate;
import io.pulsemq.spring.test.MqTest;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.ApplicationContext;

@MqTest(properties = "spring.jackson.property-naming-strategy=SNAKE_CASE")
class Boot3SliceTest {
  @Test
  void theSliceHasOnlyListenersAndJson(@Autowired ApplicationContext context) {
    assertThat(context.getBeanNamesForType(ShopApplication.Orders.class)).hasSize(1);
    assertThat(context.getBeanNamesForType(Refunds.class)).hasSize(1);
    assertThat(context.getBeanNamesForType(Unrelated.class)).isEmpty();
    assertThat(context.getBean(MqTemplate.class).toRecord("orders", new Order(1, null)).value())
        .asString()
        .contains("item_count");
  }
}
