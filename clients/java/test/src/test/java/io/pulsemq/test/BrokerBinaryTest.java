package io.pulsemq.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class BrokerBinaryTest {
  @Test
  void searchesTheVariableThenTheJarThenThePath(@TempDir Path directory) throws IOException {
    Path onPath = Files.createFile(directory.resolve("pulsemq"));
    assertTrue(onPath.toFile().setExecutable(true));
    Map<String, String> environment = Map.of("PATH", directory.toString());
    assertEquals("chosen", findOnMac(Map.of("PULSEMQ_BIN", "chosen")));
    Path packaged = Path.of(findOnMac(environment));
    assertTrue(Files.readString(packaged).contains("stand-in") && Files.isExecutable(packaged));
    assertEquals(onPath.toString(), BrokerBinary.find(environment, "Linux", "riscv64"));
  }

  @Test
  void neverOverwritesABinaryThatAnotherJvmMayBeRunning() {
    assertNotEquals(findOnMac(Map.of()), findOnMac(Map.of()));
  }

  @Test
  void saysWhatToDoWithoutABinary() {
    var e =
        assertThrows(
            UncheckedIOException.class, () -> BrokerBinary.find(Map.of(), "Windows 11", "amd64"));
    assertTrue(e.getMessage().matches(".*Windows 11 on amd64.*WSL.*PULSEMQ_BIN.*"), e.getMessage());
  }

  private static String findOnMac(Map<String, String> environment) {
    return BrokerBinary.find(environment, "Mac OS X", "aarch64");
  }
}
