namespace PulseMQ.Batches;

/// <summary>LZ4 frames.</summary>
internal static class Lz4
{
    private const int Magic = 0x184D2204;
    private const int BlockBytes = 64 << 10;
    private const long StoredBit = 1L << 31;
    private const int MatchMin = 4;
    private const int NibbleMax = 15;
    private const int DictionaryFlag = 0x01;
    private const int ContentChecksumFlag = 0x04;
    private const int ContentSizeFlag = 0x08;
    private const int BlockChecksumFlag = 0x10;

    // Independent blocks of 64 KiB without checksums, and the checksum of these two bytes.
    private static ReadOnlySpan<byte> Descriptor => [0x60, 0x40, 0x82];

    public static Memory<byte> Compress(ReadOnlySpan<byte> data)
    {
        var (output, packed) = (new Output(data.Length), new Output());
        output.LittleEndian(Magic, 4);
        output.Add(Descriptor);
        for (var from = 0; from < data.Length; from += BlockBytes)
        {
            var block = data.Slice(from, Math.Min(BlockBytes, data.Length - from));
            var done = packed.Length = 0;
            foreach (var (at, distance, length) in Codecs.Matches(block))
            {
                WriteLiteral(packed, block[done..at], length - MatchMin);
                packed.LittleEndian(distance, 2);
                WriteLength(packed, length - MatchMin);
                done = at + length;
            }

            WriteLiteral(packed, block[done..], 0);
            var smaller = packed.Length < block.Length;
            output.LittleEndian(smaller ? packed.Length : block.Length + StoredBit, 4);
            output.Add(smaller ? packed.Written.Span : block);
        }

        output.LittleEndian(0, 4);
        return output.Written;
    }

    public static Memory<byte> Decompress(Input input)
    {
        var output = new Output();
        while (input.HasMore)
        {
            if (input.BeginFrame(Magic))
            {
                ReadFrame(ref input, output);
            }
        }

        return output.Written;
    }

    private static void WriteLiteral(Output output, ReadOnlySpan<byte> literal, int match)
    {
        output.Byte((Math.Min(literal.Length, NibbleMax) << 4) | Math.Min(match, NibbleMax));
        WriteLength(output, literal.Length);
        output.Add(literal);
    }

    private static void WriteLength(Output output, int length)
    {
        for (var left = length - NibbleMax; left >= 0; left -= byte.MaxValue)
        {
            output.Byte(Math.Min(left, byte.MaxValue));
        }
    }

    private static void ReadFrame(ref Input input, Output output)
    {
        var flags = input.Byte();
        Input.Check((flags & DictionaryFlag) == 0, "LZ4 dictionaries are not supported");
        input.Take((flags & ContentSizeFlag) == 0 ? 2 : 10);
        while (input.LittleEndian(4) is var size and not 0)
        {
            if (size >= StoredBit)
            {
                output.Add(input.Take(size - StoredBit));
            }
            else
            {
                ReadBlock(new(input.Take(size)), output);
            }

            input.Take((flags & BlockChecksumFlag) == 0 ? 0 : 4);
        }

        input.Take((flags & ContentChecksumFlag) == 0 ? 0 : 4);
    }

    private static void ReadBlock(Input block, Output output)
    {
        while (block.HasMore)
        {
            var token = block.Byte();
            output.Add(block.Take(ReadLength(ref block, token >> 4)));
            if (block.HasMore)
            {
                output.Repeat(
                    block.LittleEndian(2), MatchMin + ReadLength(ref block, token & NibbleMax));
            }
        }
    }

    private static long ReadLength(ref Input block, long length)
    {
        for (var more = length == NibbleMax; more;)
        {
            var next = block.Byte();
            length += next;
            more = next == byte.MaxValue;
        }

        return length;
    }
}
