using System.Buffers.Binary;
using System.Numerics;

namespace PulseMQ.Batches;

/// <summary>A bit stream that is read from its end. Beyond its start there are zeros.</summary>
internal ref struct BackwardBits
{
    private readonly ReadOnlySpan<byte> data;

    public BackwardBits(ReadOnlySpan<byte> data)
    {
        Input.Check(data is [.., not 0], "a zstd bit stream has no end mark");
        this.data = data;
        Left = (8 * (data.Length - 1)) + BitOperations.Log2(data[^1]);
    }

    public int Left { get; set; }

    /// <summary>Up to 31 bits from a bit position; zeros behind the end.</summary>
    public static int At(ReadOnlySpan<byte> data, int position, int count)
    {
        var from = new Input(data[Math.Min(position >> 3, data.Length)..]);
        if (!BinaryPrimitives.TryReadInt64LittleEndian(from.Rest, out var word))
        {
            word = from.LittleEndian(from.Rest.Length);
        }

        return (int)((word >>> (position & 7)) & ((1L << count) - 1));
    }

    public readonly int Peek(int count) =>
        Left >= count
            ? At(data, Left - count, count)
            : At(data, 0, Math.Max(0, Left)) << (count - Left);

    public int Read(int count)
    {
        var value = Peek(count);
        Left -= count;
        return value;
    }
}

/// <summary>A decoding table of finite state entropy: RFC 8878, section 4.1.</summary>
internal sealed class FseTable
{
    private readonly (byte Symbol, int Bits, int Baseline)[] states;

    /// <summary>
    /// The counts add up to the table's size; -1 is "less than one", and takes 1.
    /// </summary>
    public FseTable(int log, int[] counts)
    {
        Log = log;
        var size = 1 << log;
        states = new (byte, int, int)[size];
        var (rare, at) = (size, 0);
        for (var symbol = 0; symbol < counts.Length; symbol++)
        {
            if (counts[symbol] < 0)
            {
                states[--rare].Symbol = (byte)symbol;
            }
        }

        for (var symbol = 0; symbol < counts.Length; symbol++)
        {
            for (var i = 0; i < counts[symbol]; i++)
            {
                states[at].Symbol = (byte)symbol;
                do
                {
                    at = (at + (size >> 1) + (size >> 3) + 3) & (size - 1);
                }
                while (at >= rare);
            }
        }

        var next = Array.ConvertAll(counts, Math.Abs);
        foreach (ref var state in states.AsSpan())
        {
            var rank = next[state.Symbol]++;
            state.Bits = log - BitOperations.Log2((uint)rank);
            state.Baseline = (rank << state.Bits) - size;
        }
    }

    public int Log { get; }

    public static FseTable Read(ref Input input, int logMax)
    {
        var data = input.Rest;
        var (log, position) = (5 + BackwardBits.At(data, 0, 4), 4);
        Input.Check(log <= logMax, "a zstd table is too large");
        List<int> counts = [];
        for (var left = 1 << log; left > 0; left -= Math.Abs(counts[^1]))
        {
            // Small values take one bit less.
            var bits = BitOperations.Log2((uint)left + 1);
            var small = (2 << bits) - 2 - left;
            var value = BackwardBits.At(data, position, bits);
            position += bits;
            if (value >= small)
            {
                value += BackwardBits.At(data, position++, 1) * ((1 << bits) - small);
            }

            counts.Add(value - 1);
            for (var zeros = 3; value == 1 && zeros == 3; position += 2)
            {
                zeros = BackwardBits.At(data, position, 2);
                counts.AddRange(Enumerable.Repeat(0, zeros));
            }

            Input.Check(counts.Count <= 256, "a zstd table has too many symbols");
        }

        input.Take((position + 7) / 8);
        return new(log, [.. counts]);
    }

    public int Symbol(int state) => states[state].Symbol;

    public int Next(int state, ref BackwardBits bits) =>
        states[state].Baseline + bits.Read(states[state].Bits);
}

/// <summary>The Huffman code of literals: RFC 8878, section 4.2.</summary>
internal sealed class HuffmanTable
{
    private const int BitsMax = 11;

    private readonly List<(byte Symbol, int Bits)> codes = [];
    private readonly int log;

    public HuffmanTable(ref Input input)
    {
        var header = input.Byte();
        var weights = header < 128
            ? Compressed(new(input.Take(header)))
            : Direct(ref input, header - 127);
        Input.Check(weights.Count < 256 && weights.Max() is > 0 and <= BitsMax, "bad zstd weights");

        // The last weight is the one that fills the table.
        var sum = weights.Sum(weight => 1 << weight >> 1);
        log = BitOperations.Log2((uint)sum) + 1;
        var rest = (uint)((1 << log) - sum);
        Input.Check(log <= BitsMax && BitOperations.IsPow2(rest), "bad zstd weights");
        weights.Add(BitOperations.Log2(rest) + 1);
        foreach (var (symbol, weight) in weights.Index().OrderBy(each => each.Item))
        {
            codes.AddRange(Enumerable.Repeat(((byte)symbol, log + 1 - weight), 1 << weight >> 1));
        }
    }

    public void Decode(ReadOnlySpan<byte> stream, Span<byte> into)
    {
        var bits = new BackwardBits(stream);
        foreach (ref var literal in into)
        {
            (literal, var length) = codes[bits.Peek(log)];
            bits.Left -= length;
        }

        Input.Check(bits.Left == 0, "zstd literals do not fill their stream");
    }

    private static List<int> Direct(ref Input input, int count)
    {
        var packed = input.Take((count + 1) / 2).ToArray();
        return [.. packed.SelectMany(pair => new[] { pair >> 4, pair & 15 }).Take(count)];
    }

    /// <summary>Two states take turns until the stream is overdrawn.</summary>
    private static List<int> Compressed(Input input)
    {
        var table = FseTable.Read(ref input, 6);
        var bits = new BackwardBits(input.Rest);
        var (state, other) = (bits.Read(table.Log), bits.Read(table.Log));
        List<int> weights = [];
        while (bits.Left >= 0 && weights.Count < 256)
        {
            weights.Add(table.Symbol(state));
            (state, other) = (other, table.Next(state, ref bits));
        }

        weights.Add(table.Symbol(state));
        return weights;
    }
}
