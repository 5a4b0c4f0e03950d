package io.pulsemq;

/**
 * The compression codec of a batch. The constants are in the order of their protocol numbers.
 *
 * <p>The snappy, lz4 and zstd libraries load native code on first use. To remove the JVM's warning
 * about that, start Java with {@code --enable-native-access=ALL-UNNAMED}, or add {@code
 * Enable-Native-Access: ALL-UNNAMED} to the manifest of your executable jar. On the module path,
 * pass the library's module name instead.
 */
public enum Compression {
  NONE,
  GZIP,
  SNAPPY,
  LZ4,
  ZSTD
}
