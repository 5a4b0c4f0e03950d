package io.pulsemq.test;

import java.io.File;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Locale;
import java.util.Map;

/** Finds the broker's binary: {@code PULSEMQ_BIN}, then the one in this jar, then the path. */
final class BrokerBinary {
  private static String found;

  private BrokerBinary() {}

  /** Searches once per JVM, because Linux can't run a file that another thread is writing. */
  static synchronized String find() {
    if (found == null) {
      found = find(System.getenv(), System.getProperty("os.name"), System.getProperty("os.arch"));
    }
    return found;
  }

  static String find(Map<String, String> environment, String os, String arch) {
    String chosen = environment.getOrDefault("PULSEMQ_BIN", "");
    if (!chosen.isEmpty()) {
      return chosen;
    }
    String target =
        (os.startsWith("Mac") ? "darwin" : os.toLowerCase(Locale.ROOT))
            + "_"
            + arch.replace("x86_64", "amd64").replace("aarch64", "arm64");
    try {
      return extract(target).toString();
    } catch (IOException e) {
      for (String directory : environment.getOrDefault("PATH", "").split(File.pathSeparator)) {
        var program = new File(directory, "pulsemq");
        if (program.isFile() && program.canExecute()) {
          return program.getAbsolutePath();
        }
      }
      throw new UncheckedIOException(
          "no broker binary for %s on %s: %s. You can also set PULSEMQ_BIN, or put pulsemq on PATH."
              .formatted(os, arch, e.getMessage()),
          e);
    }
  }

  private static Path extract(String target) throws IOException {
    String resource = "/META-INF/pulsemq/" + target + "/pulsemq";
    try (InputStream binary = BrokerBinary.class.getResourceAsStream(resource)) {
      if (binary == null) {
        throw new FileNotFoundException(
            target.matches("(linux|darwin)_(amd64|arm64)")
                ? "this pulsemq-test was built without one; build it with make release ONLY=java"
                : "run the tests on Linux or macOS, on x86-64 or arm64 (on Windows, use WSL)");
      }
      Path directory = Files.createTempDirectory("pulsemq-bin");
      Path program = directory.resolve("pulsemq");
      directory.toFile().deleteOnExit();
      program.toFile().deleteOnExit();
      Files.copy(binary, program);
      if (!program.toFile().setExecutable(true) || !Files.isExecutable(program)) {
        throw new IOException(
            directory + " does not allow running programs; set java.io.tmpdir to one that does");
      }
      return program;
    }
  }
}
