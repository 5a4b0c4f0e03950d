package io.pulsemq.producer;

import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/**
 * Reusable memory for a busy producer. Buffered messages live long enough for the garbage collector
 * to copy them, which would cost more than sending them. The pool is thread-safe and bounded. When
 * it is exhausted, callers allocate their own arrays.
 */
final class BlockPool {
  /** The default batch size. */
  static final int BLOCK_BYTES = 256 << 10;

  private final Deque<Block> free = new ArrayDeque<>();
  private final long blocksMax;
  private long inUse;
  private boolean takenSinceTrim;

  /** A buffer that returns to the pool when its last user releases it. */
  final class Block {
    final ByteBuffer bytes = ByteBuffer.allocate(BLOCK_BYTES);
    private final AtomicInteger users = new AtomicInteger();

    void retain() {
      users.incrementAndGet();
    }

    void release() {
      if (users.decrementAndGet() == 0) {
        synchronized (BlockPool.this) {
          inUse--;
          free.push(this);
        }
      }
    }

    /** Gives up a block that has one user without reusing it, because it may still be read. */
    void discard() {
      synchronized (BlockPool.this) {
        inUse--;
      }
    }
  }

  BlockPool(long bytesMax) {
    blocksMax = bytesMax / BLOCK_BYTES;
  }

  /** Returns an empty block with one user, or null if the pool is exhausted. */
  synchronized @Nullable Block take() {
    if (inUse == blocksMax) {
      return null;
    }
    Block block = free.isEmpty() ? new Block() : free.pop();
    inUse++;
    takenSinceTrim = true;
    block.bytes.clear();
    block.retain();
    return block;
  }

  /** Frees all unused blocks if none was taken since the last call, and otherwise just one. */
  synchronized void trim() {
    if (takenSinceTrim) {
      free.pollLast();
    } else {
      clear();
    }
    takenSinceTrim = false;
  }

  /** Frees all unused blocks. */
  synchronized void clear() {
    free.clear();
  }
}
