package io.pulsemq;

/** The compression codec of a batch. The constants are in the order of their protocol numbers. */
public enum Compression {
  NONE,
  GZIP,
  SNAPPY,
  LZ4,
  ZSTD
}
