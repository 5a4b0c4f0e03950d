using System.Buffers.Binary;
using System.Text;

namespace PulseMQ.Batches;

/// <summary>What lets the broker recognise a repeated batch.</summary>
internal readonly record struct Sequence(long ProducerId, short Epoch, int First);

/// <summary>A batch with a valid checksum: docs/protocol/record-batch.md.</summary>
internal sealed class RecordBatch(ReadOnlyMemory<byte> bytes)
{
    public const int HeaderBytes = 61;

    /// <summary>What a record takes beside its body: length, attributes, two deltas.</summary>
    public const int RecordOverheadMax = 5 + 1 + 10 + 5;

    private const int LengthAt = 8;
    private const int LeaderEpochAt = 12;
    private const int MagicAt = 16;
    private const int CrcAt = 17;
    private const int AttributesAt = 21;
    private const int LastDeltaAt = 23;
    private const int BaseTimestampAt = 27;
    private const int MaxTimestampAt = 35;
    private const int CountAt = 57;
    private const byte Magic = 2;
    private const int CodecMask = 0b111;
    private const int AppendTimeBit = 0b1000;
    private const short HasAttributesBit = 0x4000;

    public int Size => bytes.Length;

    /// <summary>Whether the batch only stands for a gap, such as a transaction marker.</summary>
    public bool IsEmpty => Int32(CountAt) == 0;

    public int LeaderEpoch => Int32(LeaderEpochAt);

    /// <summary>The offset behind it, also if compaction has taken its last records.</summary>
    public long NextOffset => Int64(0) + Int32(LastDeltaAt) + 1;

    /// <summary>Returns the first batch of data that Split has already verified.</summary>
    public static RecordBatch First(ReadOnlyMemory<byte> data) =>
        new(data[..(LeaderEpochAt + BinaryPrimitives.ReadInt32BigEndian(data.Span[LengthAt..]))]);

    public static List<RecordBatch> Split(ReadOnlyMemory<byte> data)
    {
        List<RecordBatch> batches = [];
        while (!data.IsEmpty)
        {
            Input.Check(data.Length >= HeaderBytes, "a batch header is truncated");
            var size = LeaderEpochAt + BinaryPrimitives.ReadInt32BigEndian(data.Span[LengthAt..]);
            Input.Check(size >= HeaderBytes && size <= data.Length, "invalid batch length");
            var batch = new RecordBatch(data[..size]);
            var crc = Crc32C.Of(data.Span[AttributesAt..size]);
            Input.Check(
                data.Span[MagicAt] == Magic && batch.Int32(CrcAt) == crc,
                "a batch has a bad checksum");
            batches.Add(batch);
            data = data[size..];
        }

        return batches;
    }

    /// <summary>Returns an upper bound for the size of a batch with these records.</summary>
    public static int Capacity(List<PendingRecord> records) =>
        HeaderBytes + records.Sum(record => record.Size);

    /// <summary>
    /// Builds a batch, which is uncompressed if the codec does not make it smaller. If an array is
    /// given, it must have the records' Capacity, and the batch is written to its start.
    /// </summary>
    public static ReadOnlyMemory<byte> Build(
        List<PendingRecord> records, Compression codec, Sequence sequence, byte[]? array = null)
    {
        array ??= GC.AllocateUninitializedArray<byte>(Capacity(records));
        var batch = new Output(array) { Length = HeaderBytes };
        var baseTimestamp = records[0].Timestamp;
        var maxTimestamp = baseTimestamp;
        var hasAttributes = false;
        for (var i = 0; i < records.Count; i++)
        {
            var record = records[i];
            maxTimestamp = Math.Max(maxTimestamp, record.Timestamp);
            hasAttributes |= record.HasAttributes;
            var delta = record.Timestamp - baseTimestamp;
            batch.Zigzag(1 + Output.ZigzagSize(delta) + Output.ZigzagSize(i) + record.BodySize);
            batch.Byte(0);
            batch.Zigzag(delta);
            batch.Zigzag(i);
            batch.Add(record.Body);
        }

        codec = hasAttributes ? Compression.None : codec;
        var packed = Codecs.Compress(codec, batch.Written[HeaderBytes..]);
        if (packed.Length < batch.Length - HeaderBytes)
        {
            batch.Length = HeaderBytes;
            batch.Add(packed.Span);
        }
        else
        {
            codec = Compression.None;
        }

        var header = new Writer();
        header.I64(0); // base offset
        header.I32(batch.Length - LeaderEpochAt);
        header.I32(Cluster.NoEpoch);
        header.U8(Magic);
        header.I32(0); // checksum
        header.I16(hasAttributes ? HasAttributesBit : (short)codec);
        header.I32(records.Count - 1);
        header.I64(baseTimestamp);
        header.I64(maxTimestamp);
        header.I64(sequence.ProducerId);
        header.I16(sequence.Epoch);
        header.I32(sequence.First);
        header.I32(records.Count);
        header.Done.CopyTo(batch.Written);
        var written = batch.Written.Span;
        BinaryPrimitives.WriteInt32BigEndian(written[CrcAt..], Crc32C.Of(written[AttributesAt..]));
        return batch.Written;
    }

    public List<ConsumerRecord> Records(Partition partition, long from)
    {
        var attributes = bytes.Span[AttributesAt + 1];
        var codec = (Compression)(attributes & CodecMask);
        var all = new Input(Codecs.Decompress(codec, bytes[HeaderBytes..]).Span);
        List<ConsumerRecord> records = [];
        Header[] headers = [];
        for (var left = Int32(CountAt); left > 0; left--)
        {
            var one = new Input(all.Take(all.Zigzag()));
            one.Byte(); // attributes
            var created = Int64(BaseTimestampAt) + one.Zigzag();
            var time = (attributes & AppendTimeBit) == 0 ? created : Int64(MaxTimestampAt);
            var offset = Int64(0) + one.Zigzag();
            if (offset >= from)
            {
                var (key, value) = (one.Field(), one.Field());
                headers = Headers(ref one, headers);
                records.Add(new(partition, offset, time, key, value, headers) { LeaderEpoch = LeaderEpoch });
            }
        }

        return records;
    }

    /// <summary>Reads a record's headers. They usually have the previous record's names, and share those strings.</summary>
    private static Header[] Headers(ref Input record, Header[] previous)
    {
        var count = record.Zigzag();
        Input.Check(count >= 0 && count <= record.Rest.Length / 2, "a record has too many headers");
        var headers = count == 0 ? [] : new Header[count];
        for (var i = 0; i < count; i++)
        {
            var name = record.Take(record.Zigzag());
            var repeated = i < previous.Length && Ascii.Equals(name, previous[i].Name);
            headers[i] = new(repeated ? previous[i].Name : Encoding.UTF8.GetString(name), record.Field());
        }

        return headers;
    }

    private int Int32(int at) => BinaryPrimitives.ReadInt32BigEndian(bytes.Span[at..]);

    private long Int64(int at) => BinaryPrimitives.ReadInt64BigEndian(bytes.Span[at..]);
}
