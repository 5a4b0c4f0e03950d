package io.pulsemq.spring.listener;

import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.List;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.annotation.MergedAnnotations.SearchStrategy;
import org.springframework.util.Assert;

/** Rejects a {@code @Transactional} listener that would run without a transaction. */
final class TransactionalCheck {
  private static final List<String> ANNOTATIONS =
      List.of(
          "org.springframework.transaction.annotation.Transactional",
          "jakarta.transaction.Transactional");

  /** AspectJ applies transactions without a proxy. */
  private static final String ASPECT_BEAN =
      "org.springframework.transaction.config.internalTransactionAspect";

  /** An {@code @MqTest} slice leaves out the database on purpose. */
  private static final String TEST_SLICE_BEAN = "mqTypeExcludeFilter";

  private TransactionalCheck() {}

  static void run(BeanFactory beans, Object bean, Method method) {
    if (!isTransactional(method) && !isTransactional(method.getDeclaringClass())
        || beans.containsBean(ASPECT_BEAN)) {
      return;
    }
    Assert.isTrue(
        AopUtils.isAopProxy(bean) || beans.containsBean(TEST_SLICE_BEAN),
        "@Transactional has no effect: add a transaction manager and @EnableTransactionManagement,"
            + " or remove the annotation");
    Assert.isTrue(
        !AopUtils.isCglibProxy(bean) || !Modifier.isFinal(method.getModifiers()),
        "@Transactional has no effect on a final method: remove final");
  }

  private static boolean isTransactional(AnnotatedElement element) {
    var annotations = MergedAnnotations.from(element, SearchStrategy.TYPE_HIERARCHY);
    return ANNOTATIONS.stream().anyMatch(annotations::isPresent);
  }
}
