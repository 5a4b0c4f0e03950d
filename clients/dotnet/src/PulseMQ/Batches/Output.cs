using System.Numerics;

namespace PulseMQ.Batches;

/// <summary>Bytes that grow as they are written, never by a size that an input claims.</summary>
internal sealed class Output(byte[] bytes)
{
    /// <summary>A few bytes can decompress to a very large number of them.</summary>
    public const int BytesMax = 128 << 20;

    public Output(int capacity = 256)
        : this(GC.AllocateUninitializedArray<byte>(capacity))
    {
    }

    public int Length { get; set; }

    public Memory<byte> Written => bytes.AsMemory(0, Length);

    public static int ZigzagSize(long value) =>
        (BitOperations.Log2((ulong)((value << 1) ^ (value >> 63))) / 7) + 1;

    public Span<byte> Extend(long count)
    {
        if (count > bytes.Length - Length)
        {
            Input.Check(count <= BytesMax - Length, "a decompressed batch exceeds 128 MiB");
            Array.Resize(ref bytes, (int)Math.Min(BytesMax, 2 * (Length + count)));
        }

        Length += (int)count;
        return bytes.AsSpan(Length - (int)count, (int)count);
    }

    public void Add(ReadOnlySpan<byte> more) => more.CopyTo(Extend(more.Length));

    public void Byte(long value) => Extend(1)[0] = (byte)value;

    public void LittleEndian(long value, int count)
    {
        for (var i = 0; i < count; i++)
        {
            Byte(value >> (8 * i));
        }
    }

    public void Unsigned(long value)
    {
        for (; (ulong)value >= 0x80; value >>>= 7)
        {
            Byte(value | 0x80);
        }

        Byte(value);
    }

    public void Zigzag(long value) => Unsigned((value << 1) ^ (value >> 63));

    public void Field(byte[]? value)
    {
        Zigzag(value?.Length ?? -1);
        Add(value);
    }

    /// <summary>Repeats earlier bytes. The copy may read what it writes.</summary>
    public void Repeat(long distance, long count)
    {
        Input.Check(distance > 0 && distance <= Length, "a match starts before the data");
        var from = Length - (int)distance;
        while (count > 0)
        {
            var piece = (int)Math.Min(count, Length - from);
            Add(bytes.AsSpan(from, piece));
            count -= piece;
        }
    }
}
