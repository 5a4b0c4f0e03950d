using System.Buffers;

namespace PulseMQ.Producing;

/// <summary>
/// Reusable memory for the bodies of a producer's backlog. Those live long enough for the garbage
/// collector to promote them, which would cost more than sending them. One record can keep a whole
/// block in use, so the number of blocks is limited, and a stalled producer suspends the pool.
/// The loop's gate guards the pool.
/// </summary>
internal sealed class BlockPool(int bytesMax)
{
    /// <summary>Larger bodies would take too long to copy under the gate.</summary>
    public const int BodyBytesMax = 16 << 10;

    /// <summary>
    /// The shared array pool keeps 32 arrays of each size per core. With two cores, that many
    /// blocks cover the default buffer.
    /// </summary>
    public const int BlockBytes = 1 << 20;

    private Block? current;
    private long liveBytes;

    /// <summary>The size of the blocks that are in use.</summary>
    public long Bytes { get; private set; }

    /// <summary>Whether the blocks in use have much space that contains no body.</summary>
    public bool IsWasteful => Bytes - liveBytes > BlockBytes + (bytesMax / 8);

    /// <summary>
    /// A suspended pool accepts no bodies, and leaves free blocks to the garbage collector.
    /// </summary>
    public bool Suspended { get; set; }

    /// <summary>Returns a block with room for a body, or null if there is none.</summary>
    public Block? Retain(int size)
    {
        if (Suspended)
        {
            return null;
        }

        if (current is null || current.Output.Length + size > BlockBytes)
        {
            if (Bytes + BlockBytes > bytesMax)
            {
                return null;
            }

            Bytes += BlockBytes;
            current = new(ArrayPool<byte>.Shared.Rent(BlockBytes));
        }

        liveBytes += size;
        current.Users++;
        return current;
    }

    public void Release(Block block, int size)
    {
        liveBytes -= size;
        if (--block.Users == 0)
        {
            Bytes -= BlockBytes;
            current = block == current ? null : current;
            if (!Suspended)
            {
                ArrayPool<byte>.Shared.Return(block.Array);
            }
        }
    }

    /// <summary>An array that contains the bodies of consecutive sends.</summary>
    internal sealed class Block(byte[] array)
    {
        public byte[] Array { get; } = array;
        public Output Output { get; } = new(array);
        public int Users { get; set; }
    }
}
