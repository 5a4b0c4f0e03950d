namespace PulseMQ.Batches;

/// <summary>Takes numbers and bytes from the front of a span; too few are malformed.</summary>
internal ref struct Input(ReadOnlySpan<byte> data)
{
    public ReadOnlySpan<byte> Rest { get; private set; } = data;

    public readonly bool HasMore => !Rest.IsEmpty;

    public static void Check(bool holds, string otherwise)
    {
        if (!holds)
        {
            throw new MalformedException(otherwise);
        }
    }

    public ReadOnlySpan<byte> Take(long count)
    {
        Check((ulong)count <= (ulong)Rest.Length, "a batch is truncated");
        var taken = Rest[..(int)count];
        Rest = Rest[(int)count..];
        return taken;
    }

    public byte Byte() => Take(1)[0];

    public long LittleEndian(int bytes)
    {
        var value = 0L;
        for (var i = 0; i < bytes; i++)
        {
            value |= (long)Byte() << (8 * i);
        }

        return value;
    }

    public long Unsigned()
    {
        var value = 0L;
        for (var shift = 0; shift < 64; shift += 7)
        {
            var next = Byte();
            value |= (next & 0x7fL) << shift;
            if (next < 0x80)
            {
                return value;
            }
        }

        throw new MalformedException("a varint has more than 64 bits");
    }

    public long Zigzag()
    {
        var raw = Unsigned();
        return (raw >>> 1) ^ -(raw & 1);
    }

    public byte[]? Field() => Zigzag() is var length and not -1 ? Take(length).ToArray() : null;

    /// <summary>
    /// Reads the magic of an LZ4 or Zstandard frame; false if it skipped a frame.
    /// </summary>
    public bool BeginFrame(long magic)
    {
        var found = LittleEndian(4);
        if (found != magic)
        {
            Check(found >> 4 == 0x184D2A5, "invalid magic number in compressed data");
            Take(LittleEndian(4));
        }

        return found == magic;
    }
}
