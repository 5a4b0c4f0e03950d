package io.pulsemq.internal.batch;

import com.github.luben.zstd.ZstdInputStreamNoFinalizer;
import com.github.luben.zstd.ZstdOutputStreamNoFinalizer;
import io.pulsemq.Compression;
import io.pulsemq.wire.Malformed;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.util.zip.GZIPInputStream;
import java.util.zip.GZIPOutputStream;
import net.jpountz.lz4.LZ4FrameOutputStream;
import org.xerial.snappy.Snappy;
import org.xerial.snappy.SnappyOutputStream;

/**
 * The codecs of docs/protocol/compression.md. Each library is named in a class of its own, so that
 * it is loaded only when it is used and may be left off the class path.
 */
public final class Codecs {
  /** A few bytes can decompress to a very large number of them. */
  private static final int DECOMPRESSED_BYTES_MAX = 128 << 20;

  private Codecs() {}

  /** Refuses a codec whose library is missing, before records wait for it. */
  public static void require(Compression codec) {
    try {
      compress(codec, new byte[1], 0, 1);
    } catch (LinkageError e) {
      throw new IllegalArgumentException(
          "cannot load the compression library for " + codec + ": add it to the class path", e);
    }
  }

  static byte[] compress(Compression codec, byte[] data, int offset, int length) {
    var packed = new ByteArrayOutputStream(length / 2);
    try (OutputStream out =
        switch (codec) {
          case NONE -> packed;
          case GZIP -> new GZIPOutputStream(packed);
          case SNAPPY -> SnappyCodec.writer(packed);
          case LZ4 -> Lz4Codec.writer(packed);
          case ZSTD -> ZstdCodec.writer(packed);
        }) {
      out.write(data, offset, length);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return packed.toByteArray();
  }

  static ByteBuffer decompress(int number, ByteBuffer data) {
    if (number >= Compression.values().length) {
      throw new Malformed("compression codec " + number + " is unknown");
    }
    Compression codec = Compression.values()[number];
    try {
      return switch (codec) {
        case NONE -> data;
        case GZIP -> drain(new GZIPInputStream(stream(data)));
        case SNAPPY -> SnappyCodec.read(data);
        case LZ4 -> Lz4Reader.read(data);
        case ZSTD -> drain(ZstdCodec.reader(stream(data)));
      };
    } catch (IOException | RuntimeException | LinkageError e) {
      throw new Malformed("cannot decompress " + codec + ": " + e);
    }
  }

  private static InputStream stream(ByteBuffer data) {
    return new ByteArrayInputStream(copy(data));
  }

  private static byte[] copy(ByteBuffer data) {
    byte[] bytes = new byte[data.remaining()];
    data.get(bytes);
    return bytes;
  }

  private static ByteBuffer drain(InputStream in) throws IOException {
    try (in) {
      byte[] bytes = in.readNBytes(DECOMPRESSED_BYTES_MAX + 1);
      checkSize(bytes.length);
      return ByteBuffer.wrap(bytes);
    }
  }

  static void checkSize(long bytes) throws IOException {
    if (bytes > DECOMPRESSED_BYTES_MAX) {
      throw new IOException("the decompressed batch exceeds " + DECOMPRESSED_BYTES_MAX + " bytes");
    }
  }

  private static final class Lz4Codec {
    static OutputStream writer(OutputStream out) throws IOException {
      return new LZ4FrameOutputStream(out, LZ4FrameOutputStream.BLOCKSIZE.SIZE_64KB);
    }
  }

  private static final class ZstdCodec {
    static OutputStream writer(OutputStream out) throws IOException {
      return new ZstdOutputStreamNoFinalizer(out);
    }

    static InputStream reader(InputStream in) throws IOException {
      return new ZstdInputStreamNoFinalizer(in);
    }
  }

  private static final class SnappyCodec {
    private static final long XERIAL_MAGIC = 0x82534e4150505900L;
    private static final int XERIAL_HEADER_BYTES = 16;

    static OutputStream writer(OutputStream out) {
      return new SnappyOutputStream(out);
    }

    /** The library's stream would allocate whatever size a block claims. */
    static ByteBuffer read(ByteBuffer data) throws IOException {
      boolean framed = data.limit() >= XERIAL_HEADER_BYTES && data.getLong(0) == XERIAL_MAGIC;
      var out = new ByteArrayOutputStream();
      data.position(framed ? XERIAL_HEADER_BYTES : 0);
      while (data.hasRemaining()) {
        int length = framed ? data.getInt() : data.remaining();
        byte[] block = copy(data.slice(data.position(), length));
        data.position(data.position() + length);
        if (!Snappy.isValidCompressedBuffer(block)) {
          throw new IOException("a Snappy block is corrupt");
        }
        checkSize(out.size() + Integer.toUnsignedLong(Snappy.uncompressedLength(block)));
        out.write(Snappy.uncompress(block));
      }
      return ByteBuffer.wrap(out.toByteArray());
    }
  }
}
