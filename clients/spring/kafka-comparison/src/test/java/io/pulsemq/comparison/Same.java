package io.pulsemq.comparison;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.Test;

/** Marks a test that checks a "Same" in the migration guide, or an exception to it. */
@Test
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
@interface Same {
  /** The names that the test covers, as the guide's left column spells them. */
  String[] value();
}
