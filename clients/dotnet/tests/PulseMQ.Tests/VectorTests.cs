using System.Text;
using System.Text.Json;

namespace PulseMQ.Tests;

/// <summary>The golden vectors of proto/testdata/vectors.</summary>
internal static class VectorTests
{
    private const int FrameHeaderBytes = 14;

    public static void FramesAreReadAndWritten()
    {
        foreach (var vector in Vectors("frames"))
        {
            var payload = Bytes(vector, "frame")![FrameHeaderBytes..];
            Assert.Equal(
                payload, Tables.Recode(Text(vector, "message"), payload), Text(vector, "name"));
        }
    }

    public static void InvalidPayloadsAreRefused()
    {
        foreach (var vector in Vectors("payloads"))
        {
            Assert.Throws<MalformedException>(
                () => Tables.Recode(Text(vector, "message"), Bytes(vector, "bytes")));
        }
    }

    public static void KeysHaveTheirPartitions()
    {
        foreach (var vector in Vectors("keys"))
        {
            Assert.Equal(
                Number(vector, "partition"),
                Murmur2.Partition(Bytes(vector, "key")!, (int)Number(vector, "partitions")));
        }
    }

    public static void BatchesAreRead()
    {
        foreach (var vector in Vectors("batches", "batches*"))
        {
            var (codec, packed) = Packed(vector);
            var crc = Crc32C.Of(Codecs.Decompress(codec, packed).Span);
            Assert.Equal(Text(vector, "records_crc"), $"{crc:x8}", Text(vector, "name"));
            if (Golden(vector) is [_, ..] records)
            {
                Assert.Equal(
                    records, RecordBatch.Split(Bytes(vector, "batch"))[0].Records(default, 0));
            }
        }
    }

    public static void BatchesAreBuilt()
    {
        foreach (var name in new[] { "one record", "odd records", "idempotent" })
        {
            var vector = Vectors("batches", "batches*").First(each => Text(each, "name") == name);
            var fields = vector.GetProperty("fields");
            var sequence = new Sequence(
                Number(fields, "producer_id"),
                (short)Number(fields, "producer_epoch"),
                (int)Number(fields, "base_sequence"));
            var built = RecordBatch.Build(Golden(vector).ConvertAll(Unsent), default, sequence);
            Assert.Equal(Bytes(vector, "batch"), built, name);
        }

        static PendingRecord Unsent(ConsumerRecord r) =>
            new(new("t", r.Value) { Key = r.Key, Headers = r.Headers, Timestamp = r.Timestamp });
    }

    public static void DamagedDataIsMalformedAndNothingWorse()
    {
        var (random, refused) = (new Random(1), 0);
        foreach (var vector in Vectors("batches", "batches*"))
        {
            for (var i = 0; i < 200; i++)
            {
                var (codec, packed) = Packed(vector);
                packed[random.Next(1 + random.Next(packed.Length))] = (byte)random.Next();
                try
                {
                    Codecs.Decompress(codec, packed);
                }
                catch (MalformedException)
                {
                    refused++;
                }
            }
        }

        Assert.True(refused > 500, $"only {refused} were refused");
    }

    private static (Compression Codec, byte[] Data) Packed(JsonElement vector)
    {
        var codec = Enum.Parse<Compression>(Text(vector.GetProperty("fields"), "codec"), true);
        return (codec, Bytes(vector, "batch")![RecordBatch.HeaderBytes..]);
    }

    private static List<ConsumerRecord> Golden(JsonElement vector) =>
        Items(vector, "records").ConvertAll(ToRecord);

    private static ConsumerRecord ToRecord(JsonElement r) =>
        new(
            default,
            Number(r, "offset"),
            Number(r, "timestamp"),
            Bytes(r, "key"),
            Bytes(r, "value"),
            Items(r, "headers").ConvertAll(ToHeader));

    private static Header ToHeader(JsonElement header) =>
        new(Encoding.UTF8.GetString(Bytes(header, "key")!), Bytes(header, "value"));

    private static List<JsonElement> Vectors(string kind, string files = "*")
    {
        var all = Directory.GetFiles("../../proto/testdata/vectors", files + ".json")
            .Order(StringComparer.Ordinal)
            .SelectMany(path => Items(JsonElement.Parse(File.ReadAllBytes(path)), kind))
            .ToList();
        Assert.True(all.Count >= 13, $"only {all.Count} {kind} were found");
        return all;
    }

    private static List<JsonElement> Items(JsonElement of, string name) =>
        of.TryGetProperty(name, out var list) && list.ValueKind == JsonValueKind.Array
            ? [.. list.EnumerateArray()]
            : [];

    private static string Text(JsonElement of, string name) => of.GetProperty(name).ToString();

    private static long Number(JsonElement of, string name) => long.Parse(Text(of, name), null);

    private static byte[]? Bytes(JsonElement of, string name) =>
        of.GetProperty(name).GetString() is { } hex ? Convert.FromHexString(hex) : null;
}
