using System.IO.Compression;

namespace PulseMQ.Batches;

/// <summary>
/// The codecs of docs/protocol/compression.md. The runtime has gzip alone. Checksums within the
/// formats are skipped: the batch has its own.
/// </summary>
internal static class Codecs
{
    public static ReadOnlyMemory<byte> Compress(Compression codec, ReadOnlyMemory<byte> data) =>
        codec switch
        {
            Compression.Gzip => Gzip(data.Span),
            Compression.Snappy => Snappy.Compress(data.Span),
            Compression.Lz4 => Lz4.Compress(data.Span),
            Compression.Zstd => NativeZstd.Compress(data),
            _ => data,
        };

    public static ReadOnlyMemory<byte> Decompress(Compression codec, ReadOnlyMemory<byte> data) =>
        codec switch
        {
            Compression.None => data,
            Compression.Gzip => Gunzip(data.ToArray()),
            Compression.Snappy => Snappy.Decompress(new(data.Span)),
            Compression.Lz4 => Lz4.Decompress(new(data.Span)),
            Compression.Zstd => Zstd.Decompress(new(data.Span)),
            _ => throw new MalformedException($"compression codec {codec} is unknown"),
        };

    /// <summary>
    /// Finds repetitions in a block of up to 64 KiB, greedily, by a hash of four bytes. None begins
    /// in the last 12 bytes or reaches into the last 5, as LZ4 demands.
    /// </summary>
    public static List<(int At, int Distance, int Length)> Matches(ReadOnlySpan<byte> block)
    {
        const int HashBits = 13;
        Span<ushort> lastSeen = stackalloc ushort[1 << HashBits];
        List<(int, int, int)> matches = [];
        for (var at = 1; at < block.Length - 12; at++)
        {
            var word = BitConverter.ToUInt32(block[at..]);
            var hash = (int)((word * 2654435761) >> (32 - HashBits));
            int earlier = lastSeen[hash];
            lastSeen[hash] = (ushort)at;
            if (word == BitConverter.ToUInt32(block[earlier..]))
            {
                var length = block[at..^5].CommonPrefixLength(block[earlier..]);
                matches.Add((at, at - earlier, length));
                at += length - 1;
            }
        }

        return matches;
    }

    private static byte[] Gzip(ReadOnlySpan<byte> data)
    {
        var packed = new MemoryStream();
        using (var gzip = new GZipStream(packed, CompressionLevel.Optimal))
        {
            gzip.Write(data);
        }

        return packed.ToArray();
    }

    private static Memory<byte> Gunzip(byte[] data)
    {
        using var gzip = new GZipStream(new MemoryStream(data), CompressionMode.Decompress);
        var output = new Output();
        Span<byte> piece = stackalloc byte[8192];
        try
        {
            while (gzip.Read(piece) is var count and > 0)
            {
                output.Add(piece[..count]);
            }
        }
        catch (InvalidDataException e)
        {
            throw new MalformedException("the gzip data is corrupt", e);
        }

        return output.Written;
    }
}
