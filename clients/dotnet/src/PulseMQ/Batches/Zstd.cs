namespace PulseMQ.Batches;

/// <summary>
/// Decodes Zstandard frames without a dictionary: RFC 8878, section 3.1. An instance holds what the
/// blocks of one frame pass on.
/// </summary>
internal sealed class Zstd(Output output)
{
    private const long Magic = 0xFD2FB528;
    private const int BlockBytesMax = 128 << 10;
    private const int Raw = 0;
    private const int RunLength = 1;
    private const int Compressed = 2;

    private static readonly int[] LiteralBits =
        [.. new int[16], 1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16];
    private static readonly int[] MatchBits =
        [.. new int[32], 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16];
    private static readonly int[] LiteralBaselines = Baselines(0, LiteralBits);
    private static readonly int[] MatchBaselines = Baselines(3, MatchBits);
    private static readonly FseTable LiteralDefault =
        new(6, [4, 3, .. Run(2, 11), 1, 1, 1, .. Run(2, 9), 3, 2, .. Run(1, 5), .. Run(-1, 4)]);
    private static readonly FseTable MatchDefault =
        new(6, [1, 4, 3, .. Run(2, 6), .. Run(1, 37), .. Run(-1, 7)]);
    private static readonly FseTable OffsetDefault =
        new(5, [.. Run(1, 6), 2, 2, 2, .. Run(1, 15), .. Run(-1, 5)]);

    private readonly long[] recent = [1, 4, 8];
    private HuffmanTable? huffman;
    private FseTable? literalTable;
    private FseTable? offsetTable;
    private FseTable? matchTable;

    public static Memory<byte> Decompress(Input input)
    {
        var output = new Output();
        while (input.HasMore)
        {
            if (input.BeginFrame(Magic))
            {
                new Zstd(output).ReadFrame(ref input);
            }
        }

        return output.Written;
    }

    private static IEnumerable<int> Run(int value, int count) => Enumerable.Repeat(value, count);

    private static int[] Baselines(int first, int[] bits) =>
        [.. bits.Select((_, code) => first + bits.Take(code).Sum(count => 1 << count))];

    private static FseTable Table(ref Input block, int mode, FseTable predefined, FseTable? last) =>
        (mode & 3) switch
        {
            0 => predefined,
            RunLength => new(0, [.. new int[block.Byte()], 1]),
            Compressed => FseTable.Read(ref block, 9),
            _ => last ?? throw new MalformedException("a zstd block reuses a missing table"),
        };

    private void ReadFrame(ref Input input)
    {
        var flags = input.Byte();
        var singleSegment = (flags >> 5) & 1;
        input.Take(1 - singleSegment); // window size
        Input.Check(
            input.LittleEndian(1 << (flags & 3) >> 1) == 0, "zstd dictionaries are not supported");
        input.Take(flags >> 6 == 0 ? singleSegment : 1 << (flags >> 6)); // content size
        for (var last = false; !last;)
        {
            var header = input.LittleEndian(3);
            (last, var kind, var size) = ((header & 1) == 1, (header >> 1) & 3, header >> 3);
            Input.Check(kind <= Compressed && size <= BlockBytesMax, "invalid zstd block");
            if (kind == Raw)
            {
                output.Add(input.Take(size));
            }
            else if (kind == RunLength)
            {
                output.Extend(size).Fill(input.Byte());
            }
            else
            {
                ReadBlock(new(input.Take(size)));
            }
        }

        input.Take((flags & 4) == 0 ? 0 : 4); // checksum
    }

    private void ReadBlock(Input block)
    {
        var literals = new Input(ReadLiterals(ref block));
        var count = block.Byte() switch
        {
            255 => block.LittleEndian(2) + 0x7F00,
            >= 128 and var high => ((high - 128) << 8) + block.Byte(),
            var few => few,
        };
        if (count > 0)
        {
            ReadSequences(block, count, ref literals);
        }

        output.Add(literals.Rest);
    }

    private byte[] ReadLiterals(ref Input block)
    {
        var first = block.Byte();
        var (kind, format) = (first & 3, (first >> 2) & 3);
        if (kind < Compressed)
        {
            var count = format % 2 == 0
                ? first >> 3
                : (first >> 4) + ((int)block.LittleEndian((format + 1) / 2) << 4);
            return kind == Raw
                ? block.Take(count).ToArray()
                : [.. Enumerable.Repeat(block.Byte(), count)];
        }

        // Two sizes of 10, 14 or 18 bits each.
        var more = Math.Max(2, format + 1);
        var (sizes, width) = ((first >> 4) + (block.LittleEndian(more) << 4), 2 + (4 * more));
        var literals = new byte[sizes & ((1 << width) - 1)];
        var streams = new Input(block.Take(sizes >> width));
        huffman = kind == Compressed
            ? new(ref streams)
            : huffman ?? throw new MalformedException("zstd literals reuse a missing table");
        var into = literals.AsSpan();
        var quarter = (into.Length + 3) / 4;
        for (var jumps = new Input(streams.Take(format == 0 ? 0 : 6)); jumps.HasMore;)
        {
            Input.Check(quarter <= into.Length, "too few zstd literals for four streams");
            huffman.Decode(streams.Take(jumps.LittleEndian(2)), into[..quarter]);
            into = into[quarter..];
        }

        huffman.Decode(streams.Rest, into);
        return literals;
    }

    private void ReadSequences(Input block, long count, ref Input literals)
    {
        var modes = block.Byte();
        literalTable = Table(ref block, modes >> 6, LiteralDefault, literalTable);
        offsetTable = Table(ref block, modes >> 4, OffsetDefault, offsetTable);
        matchTable = Table(ref block, modes >> 2, MatchDefault, matchTable);
        var bits = new BackwardBits(block.Rest);
        var literalState = bits.Read(literalTable.Log);
        var offsetState = bits.Read(offsetTable.Log);
        var matchState = bits.Read(matchTable.Log);
        while (count-- > 0)
        {
            var literalCode = literalTable.Symbol(literalState);
            var offsetCode = offsetTable.Symbol(offsetState);
            var matchCode = matchTable.Symbol(matchState);
            Input.Check(
                literalCode < LiteralBits.Length && offsetCode < 32 && matchCode < MatchBits.Length,
                "a zstd sequence has an unknown code");
            var offset = (1L << offsetCode) + bits.Read(offsetCode);
            var matchLength = MatchBaselines[matchCode] + bits.Read(MatchBits[matchCode]);
            var literalLength = LiteralBaselines[literalCode] + bits.Read(LiteralBits[literalCode]);
            output.Add(literals.Take(literalLength));
            output.Repeat(Distance(offset, literalLength), matchLength);
            if (count > 0)
            {
                literalState = literalTable.Next(literalState, ref bits);
                matchState = matchTable.Next(matchState, ref bits);
                offsetState = offsetTable.Next(offsetState, ref bits);
            }
        }

        Input.Check(bits.Left == 0, "zstd sequences do not fill their stream");
    }

    /// <summary>
    /// Offsets 1 to 3 name recent distances. The one that is used moves to the front.
    /// </summary>
    private long Distance(long offset, int literalLength)
    {
        var index = offset - (literalLength == 0 ? 0 : 1);
        var distance = offset > 3 ? offset - 3 : index == 3 ? recent[0] - 1 : recent[index];
        for (var i = Math.Min(index, 2); i > 0; i--)
        {
            recent[i] = recent[i - 1];
        }

        return recent[0] = distance;
    }
}
