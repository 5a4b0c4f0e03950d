using System.Buffers.Binary;
using System.Numerics;

namespace PulseMQ.Batches;

/// <summary>
/// The checksum of a batch. The CPU's CRC instruction takes three cycles, but a new one can start
/// in every cycle. Long inputs are therefore processed three stripes at a time.
/// </summary>
internal static class Crc32C
{
    public const int StripeBytes = 4096;

    // For each bit, the state that it becomes after a stripe of zeros.
    private static readonly uint[] ShiftedBits =
        [.. Enumerable.Range(0, 32).Select(bit => Append(1u << bit, new byte[StripeBytes]))];

    public static int Of(ReadOnlySpan<byte> data)
    {
        var crc = uint.MaxValue;
        for (; data.Length >= 3 * StripeBytes; data = data[(3 * StripeBytes)..])
        {
            crc = AppendThreeStripes(crc, data);
        }

        return (int)~Append(crc, data);
    }

    private static uint Append(uint crc, ReadOnlySpan<byte> data)
    {
        for (; data.Length >= sizeof(ulong); data = data[sizeof(ulong)..])
        {
            crc = BitOperations.Crc32C(crc, Word(data, 0));
        }

        foreach (var next in data)
        {
            crc = BitOperations.Crc32C(crc, next);
        }

        return crc;
    }

    private static uint AppendThreeStripes(uint crc, ReadOnlySpan<byte> data)
    {
        var (first, second, third) = (crc, 0u, 0u);
        for (var at = 0; at < StripeBytes; at += sizeof(ulong))
        {
            first = BitOperations.Crc32C(first, Word(data, at));
            second = BitOperations.Crc32C(second, Word(data, at + StripeBytes));
            third = BitOperations.Crc32C(third, Word(data, at + (2 * StripeBytes)));
        }

        return Shift(Shift(first) ^ second) ^ third;
    }

    /// <summary>Returns the state after a stripe of zeros. A CRC is linear in its bits.</summary>
    private static uint Shift(uint crc)
    {
        var shifted = 0u;
        for (; crc != 0; crc &= crc - 1)
        {
            shifted ^= ShiftedBits[BitOperations.TrailingZeroCount(crc)];
        }

        return shifted;
    }

    private static ulong Word(ReadOnlySpan<byte> data, int at) =>
        BinaryPrimitives.ReadUInt64LittleEndian(data.Slice(at, sizeof(ulong)));
}
