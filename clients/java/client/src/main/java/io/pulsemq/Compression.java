package io.pulsemq;

/** The codecs of a batch, in the order of their numbers on the wire. */
public enum Compression {
  NONE,
  GZIP,
  SNAPPY,
  LZ4,
  ZSTD
}
