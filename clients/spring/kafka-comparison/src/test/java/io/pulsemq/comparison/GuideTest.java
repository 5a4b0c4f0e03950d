package io.pulsemq.comparison;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Keeps the migration guide and the comparisons in step. */
class GuideTest {
  private static final Pattern NAME = Pattern.compile("`([^`]+)`");

  @Test
  void everySameHasAComparison() throws IOException {
    Set<String> claimed = new TreeSet<>();
    for (String line : Files.readAllLines(Path.of("../from-spring-kafka.md"))) {
      if (line.matches(".*\\bSame\\b.*|\\|.*\\bsame\\b.*")) {
        assertThat(line).as("a row with names in its left column").matches("\\|[^|]*`.*");
        NAME.matcher(line.split("\\|")[1]).results().forEach(name -> claimed.add(name.group(1)));
      }
    }
    assertThat(
            Stream.of(AnnotationsTest.class, PropertiesTest.class, ResultsTest.class)
                .flatMap(type -> Stream.of(type.getDeclaredMethods()))
                .filter(method -> method.isAnnotationPresent(Same.class))
                .flatMap(method -> Stream.of(method.getAnnotation(Same.class).value())))
        .as("the names in @Same tests, compared with the guide's \"Same\" rows")
        .hasSameElementsAs(claimed);
  }
}
