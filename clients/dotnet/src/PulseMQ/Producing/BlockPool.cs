using System.Buffers;

namespace PulseMQ.Producing;

/// <summary>
/// Reusable memory for the bodies of a producer's backlog. Those live long enough for the garbage
/// collector to promote them, which would cost more than sending them. One record can keep a whole
/// block in use, so the number of blocks is limited. The loop's gate guards the pool.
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
    private int available = bytesMax / BlockBytes;

    /// <summary>Returns a block with room for a body, or null if the pool is exhausted.</summary>
    public Block? Retain(int size)
    {
        if (current is null || current.Output.Length + size > BlockBytes)
        {
            if (available == 0)
            {
                return null;
            }

            available--;
            current = new(ArrayPool<byte>.Shared.Rent(BlockBytes));
        }

        current.Users++;
        return current;
    }

    public void Release(Block block)
    {
        if (--block.Users == 0)
        {
            available++;
            current = block == current ? null : current;
            ArrayPool<byte>.Shared.Return(block.Array);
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
