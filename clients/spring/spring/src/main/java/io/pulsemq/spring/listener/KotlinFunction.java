package io.pulsemq.spring.listener;

import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.IntStream;
import kotlin.ResultKt;
import kotlin.coroutines.Continuation;
import kotlin.coroutines.EmptyCoroutineContext;
import kotlin.jvm.JvmClassMappingKt;
import kotlin.reflect.KClass;
import kotlin.reflect.KFunction;
import kotlin.reflect.KParameter;
import kotlin.reflect.full.KCallables;
import kotlin.reflect.jvm.KCallablesJvm;
import kotlin.reflect.jvm.ReflectJvmMapping;
import kotlinx.coroutines.BuildersKt;
import org.jspecify.annotations.Nullable;

/** A listener method written in Kotlin. This class is loaded only if kotlin-reflect is present. */
final class KotlinFunction {
  private final Method method;
  private final KFunction<?> function;

  /** The parameters in JVM order, without the instance and the continuation. */
  private final List<KParameter> parameters;

  private KotlinFunction(Method method, KFunction<?> function) {
    this.method = method;
    this.function = function;
    parameters =
        function.getParameters().stream()
            .filter(parameter -> parameter.getKind() != KParameter.Kind.INSTANCE)
            .toList();
    if (parameters.stream().anyMatch(KParameter::isOptional)) {
      KCallablesJvm.setAccessible(function, true);
    }
  }

  /** Returns null for a method that the compiler generated. */
  static @Nullable KotlinFunction of(Method method) {
    KFunction<?> function = ReflectJvmMapping.getKotlinFunction(method);
    return function == null ? null : new KotlinFunction(method, function);
  }

  /** Returns the value class that a parameter is declared with, if any. */
  @Nullable ValueClass valueClass(int index) {
    return index < parameters.size()
            && parameters.get(index).getType().getClassifier() instanceof KClass<?> type
        ? ValueClass.of(JvmClassMappingKt.getJavaClass(type))
        : null;
  }

  /** Calls the function. A null argument selects the parameter's default, if it has one. */
  @Nullable Object invoke(Object target, @Nullable Object[] arguments) throws Exception {
    Object result =
        function.isSuspend()
            ? Coroutines.run(this, target, arguments)
            : start(target, arguments, null);
    // Whether a result is boxed depends on how it was called, which must not change what is sent.
    if (result != null && result.getClass() != method.getReturnType()) {
      ValueClass boxed = ValueClass.of(result.getClass());
      result = boxed == null ? result : boxed.unbox(result);
    }
    ResultKt.throwOnFailure(result);
    return result;
  }

  private @Nullable Object start(
      Object target, @Nullable Object[] arguments, @Nullable Continuation<Object> continuation)
      throws ReflectiveOperationException {
    if (IntStream.range(0, parameters.size()).noneMatch(i -> usesDefault(arguments, i))) {
      if (continuation != null) {
        arguments[arguments.length - 1] = continuation;
      }
      return method.invoke(target, arguments);
    }
    Map<KParameter, @Nullable Object> given = new HashMap<>();
    given.put(KCallables.getInstanceParameter(function), target);
    for (int i = 0; i < parameters.size(); i++) {
      if (!usesDefault(arguments, i)) {
        ValueClass type = valueClass(i);
        given.put(parameters.get(i), type == null ? arguments[i] : type.box(arguments[i]));
      }
    }
    return continuation == null
        ? function.callBy(given)
        : KCallables.callSuspendBy(function, given, continuation);
  }

  private boolean usesDefault(@Nullable Object[] arguments, int index) {
    return arguments[index] == null && parameters.get(index).isOptional();
  }

  /** This class is loaded only for a suspending function. */
  private static final class Coroutines {
    /** Runs the coroutine on the listener's thread. An interrupt cancels it. */
    static @Nullable Object run(
        KotlinFunction function, Object target, @Nullable Object[] arguments)
        throws InterruptedException {
      return BuildersKt.<Object>runBlocking(
          EmptyCoroutineContext.INSTANCE,
          (scope, continuation) -> {
            try {
              return function.start(target, arguments, continuation);
            } catch (ReflectiveOperationException e) {
              // A Java lambda can't throw a checked exception, so it returns Kotlin's form of one.
              return ResultKt.createFailure(Objects.requireNonNullElse(e.getCause(), e));
            }
          });
    }
  }
}
