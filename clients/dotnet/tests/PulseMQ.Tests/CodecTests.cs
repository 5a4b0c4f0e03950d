using System.Numerics;

namespace PulseMQ.Tests;

internal static class CodecTests
{
    public static void TheChecksumOfALongInputMatchesTheBytewiseOne()
    {
        const int Round = 3 * Crc32C.StripeBytes;
        var data = new byte[(3 * Round) + 13];
        new Random(1).NextBytes(data);
        foreach (var length in new[] { 0, Round - 1, Round, Round + 1, data.Length })
        {
            var crc = data.Take(length).Aggregate(uint.MaxValue, BitOperations.Crc32C);
            Assert.Equal((int)~crc, Crc32C.Of(data.AsSpan(0, length)), $"{length} bytes:");
        }
    }

    public static void FramesOfTheReferenceLibrariesAreRead()
    {
        var files = new DirectoryInfo("../conformance/frames").GetFiles()
            .Where(f => f.Extension != ".md");
        Assert.Equal(6, files.Count());
        foreach (var file in files)
        {
            var codec = Enum.Parse<Compression>(file.Extension[1..], ignoreCase: true);
            var content = Codecs.Decompress(codec, File.ReadAllBytes(file.FullName));
            var hash = System.Security.Cryptography.SHA256.HashData(content.Span);
            Assert.Equal(file.Name.Split('.')[1], Convert.ToHexStringLower(hash)[..16], file.Name);
        }
    }

    public static void WhatIsWrittenIsReadBack()
    {
        var random = new Random(1);
        for (var size = 1; size < 200_000; size += 1 + (size / 4))
        {
            var symbols = 1 << random.Next(9);
            var data = Enumerable.Range(0, size).Select(_ => (byte)random.Next(symbols)).ToArray();
            for (var codec = Compression.Gzip; codec <= Compression.Zstd; codec++)
            {
                var packed = Codecs.Compress(codec, data);
                if (codec != Compression.Zstd || packed.Length < size)
                {
                    Assert.Equal(data, Codecs.Decompress(codec, packed));
                }
            }
        }
    }

    public static void DecompressionStopsAtTheLimit()
    {
        var output = new Output();
        output.Byte(0);
        Assert.Throws<MalformedException>(() => output.Extend(Output.BytesMax));
    }
}
