package io.pulsemq.spring.listener;

import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedParameterizedType;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.core.MethodParameter;
import org.springframework.util.Assert;
import org.springframework.validation.BeanPropertyBindingResult;
import org.springframework.validation.FieldError;
import org.springframework.validation.ValidationUtils;
import org.springframework.validation.Validator;
import org.springframework.validation.annotation.ValidationAnnotationUtils;

/** Applies {@code @Valid} and {@code @Validated} to a listener's payload. */
final class PayloadValidation {
  private PayloadValidation() {}

  /** Returns a function that returns a valid payload and throws for an invalid one. */
  static UnaryOperator<Object> of(
      MethodParameter parameter, Supplier<@Nullable Validator> validators) {
    Object[] groups =
        annotations(parameter)
            .map(ValidationAnnotationUtils::determineValidationHints)
            .filter(Objects::nonNull)
            .findFirst()
            .orElse(null);
    if (groups == null) {
      return UnaryOperator.identity();
    }
    Validator validator = validators.get();
    Assert.notNull(
        validator,
        "@Valid has no effect without one Validator bean: add spring-boot-starter-validation, or"
            + " call ContainerProperties.setValidator");
    return payload -> {
      for (Object each : payload instanceof Iterable<?> all ? all : nonNull(payload)) {
        validate(validator, each, groups);
      }
      return payload;
    };
  }

  private static List<Object> nonNull(@Nullable Object payload) {
    return Stream.ofNullable(payload).toList();
  }

  /** Includes the annotations of type arguments, as in {@code List<@Valid Order>}. */
  private static Stream<Annotation> annotations(MethodParameter parameter) {
    Stream<Annotation> own = Stream.of(parameter.getParameterAnnotations());
    return parameter.getParameter().getAnnotatedType() instanceof AnnotatedParameterizedType type
        ? Stream.concat(
            own,
            Stream.of(type.getAnnotatedActualTypeArguments())
                .flatMap(argument -> Stream.of(argument.getAnnotations())))
        : own;
  }

  private static void validate(Validator validator, Object payload, Object[] groups) {
    var errors = new BeanPropertyBindingResult(payload, "payload");
    ValidationUtils.invokeValidator(validator, payload, errors, groups);
    if (errors.hasErrors()) {
      // Only fields and constraints are named. Values must not reach the logs.
      throw new IllegalArgumentException(
          "validation failed: "
              + errors.getAllErrors().stream()
                  .map(
                      error ->
                          (error instanceof FieldError field ? field.getField() : "payload")
                              + " violates "
                              + error.getCode())
                  .sorted()
                  .toList());
    }
  }
}
