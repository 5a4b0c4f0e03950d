package io.pulsemq.spring.listener;

import java.lang.reflect.Method;
import org.jspecify.annotations.Nullable;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ResolvableType;
import org.springframework.util.Assert;
import org.springframework.util.ReflectionUtils;

/**
 * A Kotlin value class. On the JVM, a parameter of such a class usually has the underlying type.
 */
record ValueClass(Method constructor, Method boxer, Method unboxer) {
  /** Returns null for any other class. */
  static @Nullable ValueClass of(Class<?> type) {
    if (!KotlinDetector.isInlineClass(type)) {
      return null;
    }
    Method unboxer = method(type, "unbox-impl");
    Class<?> underlying = unboxer.getReturnType();
    return new ValueClass(
        method(type, "constructor-impl", underlying),
        method(type, "box-impl", underlying),
        unboxer);
  }

  private static Method method(Class<?> type, String name, Class<?>... parameters) {
    Method method = ReflectionUtils.findMethod(type, name, parameters);
    Assert.notNull(method, () -> "the value class " + type.getName() + " is not supported");
    ReflectionUtils.makeAccessible(method);
    return method;
  }

  Class<?> type() {
    return boxer.getDeclaringClass();
  }

  ResolvableType underlyingType() {
    return ResolvableType.forMethodReturnType(unboxer);
  }

  /** Runs the class's init blocks, and returns the value that was passed in. */
  @Nullable Object validate(@Nullable Object underlying) {
    try {
      return underlying == null ? null : constructor.invoke(null, underlying);
    } catch (ReflectiveOperationException e) {
      // The cause is dropped because its message may quote the payload.
      throw new IllegalArgumentException("it is not a valid " + type().getSimpleName());
    }
  }

  @Nullable Object box(@Nullable Object value) {
    return value == null || type().isInstance(value)
        ? value
        : ReflectionUtils.invokeMethod(boxer, null, value);
  }

  @Nullable Object unbox(Object value) {
    return ReflectionUtils.invokeMethod(unboxer, value);
  }
}
