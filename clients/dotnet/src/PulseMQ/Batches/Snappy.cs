using System.Buffers.Binary;

namespace PulseMQ.Batches;

/// <summary>Snappy blocks in xerial framing; a bare block is read too.</summary>
internal static class Snappy
{
    private const int BlockBytes = 32 << 10;
    private const int CopyBytesMax = 64;

    private static ReadOnlySpan<byte> Framing =>
        [0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0, 0, 0, 0, 1, 0, 0, 0, 1];

    public static Memory<byte> Compress(ReadOnlySpan<byte> data)
    {
        var output = new Output(data.Length);
        output.Add(Framing);
        for (var from = 0; from < data.Length; from += BlockBytes)
        {
            var block = data.Slice(from, Math.Min(BlockBytes, data.Length - from));
            output.Extend(sizeof(int));
            var (start, done) = (output.Length, 0);
            output.Unsigned(block.Length);
            foreach (var (at, distance, length) in Codecs.Matches(block))
            {
                WriteLiteral(output, block[done..at]);
                for (var left = length; left > 0; left -= CopyBytesMax)
                {
                    output.Byte(((Math.Min(left, CopyBytesMax) - 1) << 2) | 2);
                    output.LittleEndian(distance, 2);
                }

                done = at + length;
            }

            WriteLiteral(output, block[done..]);
            BinaryPrimitives.WriteInt32BigEndian(
                output.Written.Span[(start - sizeof(int))..], output.Length - start);
        }

        return output.Written;
    }

    public static Memory<byte> Decompress(Input input)
    {
        var output = new Output();
        if (!input.Rest.StartsWith(Framing[..8]))
        {
            ReadBlock(input, output);
            return output.Written;
        }

        input.Take(Framing.Length);
        while (input.HasMore)
        {
            ReadBlock(new(input.Take(BinaryPrimitives.ReadInt32BigEndian(input.Take(4)))), output);
        }

        return output.Written;
    }

    private static void WriteLiteral(Output output, ReadOnlySpan<byte> literal)
    {
        if (literal.Length > 60)
        {
            output.Byte(61 << 2);
            output.LittleEndian(literal.Length - 1, 2);
        }
        else if (literal.Length > 0)
        {
            output.Byte((literal.Length - 1) << 2);
        }

        output.Add(literal);
    }

    private static void ReadBlock(Input block, Output output)
    {
        var end = output.Length + block.Unsigned();
        while (block.HasMore)
        {
            var tag = block.Byte();
            var (kind, upper) = (tag & 3, tag >> 2);
            if (kind == 0)
            {
                output.Add(block.Take(1 + (upper < 60 ? upper : block.LittleEndian(upper - 59))));
            }
            else if (kind == 1)
            {
                output.Repeat((upper >> 3 << 8) | block.Byte(), 4 + (upper & 7));
            }
            else
            {
                output.Repeat(block.LittleEndian(kind == 2 ? 2 : 4), 1 + upper);
            }
        }

        Input.Check(output.Length == end, "a Snappy block does not match its declared size");
    }
}
