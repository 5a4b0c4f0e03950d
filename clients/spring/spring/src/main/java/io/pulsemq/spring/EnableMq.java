package io.pulsemq.spring;

import io.pulsemq.spring.listener.MqListenerAnnotationBeanPostProcessor;
import io.pulsemq.spring.listener.MqListenerContainerFactory;
import io.pulsemq.spring.listener.MqListenerRegistry;
import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.springframework.context.annotation.Import;

/**
 * Enables {@link MqListener} methods, using an {@link MqListenerContainerFactory} bean. Spring Boot
 * configures both automatically.
 */
@Target(ElementType.TYPE)
@Retention(RetentionPolicy.RUNTIME)
@Documented
@Import({MqListenerAnnotationBeanPostProcessor.class, MqListenerRegistry.class})
public @interface EnableMq {}
