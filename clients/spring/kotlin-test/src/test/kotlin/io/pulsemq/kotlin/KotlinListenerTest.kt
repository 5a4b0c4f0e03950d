package io.pulsemq.kotlin

import io.pulsemq.MqClient
import io.pulsemq.Position
import io.pulsemq.spring.EnableMq
import io.pulsemq.spring.MqHandler
import io.pulsemq.spring.MqListener
import io.pulsemq.spring.MqTemplate
import io.pulsemq.spring.convert.JsonMqMessageConverter
import io.pulsemq.spring.listener.MqErrorHandler
import io.pulsemq.spring.listener.MqListenerContainerFactory
import io.pulsemq.test.TestBroker
import java.io.IOException
import java.time.Duration
import java.util.UUID
import java.util.concurrent.LinkedBlockingQueue
import java.util.function.Supplier
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.emptyFlow
import kotlinx.coroutines.withContext
import kotlinx.coroutines.yield
import org.junit.jupiter.api.AfterEach
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertThrows
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.springframework.aop.MethodBeforeAdvice
import org.springframework.aop.framework.ProxyFactory
import org.springframework.context.annotation.AnnotationConfigApplicationContext
import org.springframework.messaging.handler.annotation.Header
import org.springframework.messaging.handler.annotation.SendTo
import tools.jackson.module.kotlin.jacksonMapperBuilder

private val broker = TestBroker.start()
private val seen = LinkedBlockingQueue<String>()

@JvmInline
value class OrderId(val value: String) {
  init {
    require(value.startsWith("o-"))
  }
}

@JvmInline value class Cents(val value: Long)

@EnableMq class Enabled

class Values {
  @MqListener(topic = ["#{topic}"])
  fun on(id: OrderId, @Header tip: Cents?, @Header region: String = "eu", @Header n: Int = 7) =
    seen.put("${id.value} ${tip?.value} $region $n")
}

class Batches {
  @MqListener(topic = ["#{topic}"], batch = true)
  private fun on(ids: List<OrderId>) = ids.forEach { seen.put(it.value) }
}

class Suspending {
  @MqListener(topic = ["#{topic}"], queue = true)
  @SendTo("#{topic}.out")
  suspend fun on(id: OrderId, @Header price: Cents = Cents(5)): Cents {
    if (id.value == "o-early") throw IOException()
    withContext(Dispatchers.IO) { yield() }
    if (id.value == "o-late") throw IOException()
    return price
  }
}

@MqListener(topic = ["#{topic}"])
open class Handlers {
  @MqHandler
  open suspend fun on(id: OrderId, @Header region: String = "eu") {
    yield()
    seen.put("${id.value} $region")
  }

  @MqHandler open fun on(price: Cents) = seen.put("${price.value}")
}

class Endless {
  @MqListener(topic = ["#{topic}"], shutdownTimeout = "0s")
  suspend fun on() {
    try {
      seen.put("started")
      awaitCancellation()
    } finally {
      seen.add("canceled")
    }
  }
}

class Flowing {
  @MqListener(topic = ["#{topic}"]) @SendTo("out") fun on(): Flow<String> = emptyFlow()
}

class KotlinListenerTest {
  private val topic = UUID.randomUUID().toString()
  private val client =
    MqClient.builder(broker.address()).connectTimeout(Duration.ofMinutes(2)).connect()
  private val converter = JsonMqMessageConverter(jacksonMapperBuilder().build())
  private val template = MqTemplate(client.newProducer().build(), converter)
  private val context = AnnotationConfigApplicationContext()

  private fun listen(bean: Any, vararg payloads: Any) {
    client.admin().createTopic(topic, 1)
    val factory = MqListenerContainerFactory(client, converter)
    factory.containerProperties.setGroup(topic)
    factory.containerProperties.setReplyTemplate(template)
    factory.containerProperties.setErrorHandler { _, failure ->
      seen.add(failure.javaClass.simpleName)
      MqErrorHandler.Recovered()
    }
    context.beanFactory.registerSingleton(MqListenerContainerFactory.DEFAULT_BEAN_NAME, factory)
    context.beanFactory.registerSingleton("topic", topic)
    context.register(Enabled::class.java)
    context.registerBean("bean", Any::class.java, Supplier { bean })
    context.refresh()
    payloads.forEach { template.send(topic, it) }
  }

  private fun expect(vararg events: String) = events.forEach { assertEquals(it, seen.take()) }

  @AfterEach
  fun close() {
    context.close()
    client.close()
    seen.clear()
  }

  @Test
  fun valueClassesAndDefaults() {
    listen(Values(), OrderId("o-\"1"), "o-2", "invalid")
    expect("o-\"1 null eu 7", "o-2 null eu 7", "MessageConversionException")
    val record = template.toRecord(topic, OrderId("o-3")).withHeader("tip", "9")
    template.send(record)
    template.send(record.withHeader("region", "us").withHeader("n", "1"))
    expect("o-3 9 eu 7", "o-3 9 us 1")
  }

  @Test
  fun valueClassesInABatch() {
    listen(Batches(), OrderId("o-1"))
    expect("o-1")
  }

  @Test
  fun aSuspendingFunctionFailsOrSendsItsResult() {
    client.admin().createTopic("$topic.out", 1)
    listen(Suspending(), "o-early", "o-late", "o-1")
    template.send(template.toRecord(topic, "o-2").withHeader("price", "6"))
    expect("IOException", "IOException")
    val results = client.consumer("$topic.out", Position.EARLIEST).iterator()
    assertEquals(setOf("5", "6"), setOf(results.next().text(), results.next().text()))
  }

  @Test
  fun handlersAreCalledThroughTheirProxy() {
    val proxy = ProxyFactory(Handlers())
    proxy.addAdvice(MethodBeforeAdvice { _, _, _ -> seen.put("advice") })
    template.setTypeHeader(true)
    listen(proxy.proxy, OrderId("o-1"), Cents(2))
    expect("advice", "o-1 eu", "advice", "2")
  }

  @Test
  fun theShutdownTimeoutCancelsTheCoroutine() {
    listen(Endless(), "a")
    expect("started")
    context.close()
    expect("canceled")
  }

  @Test
  fun aFlowFailsStartup() {
    val message = assertThrows(RuntimeException::class.java) { listen(Flowing()) }.message!!
    assertTrue("bean.on: the return type kotlinx.coroutines.flow.Flow" in message, message)
  }
}
