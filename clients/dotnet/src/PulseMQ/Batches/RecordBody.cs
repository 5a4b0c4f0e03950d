using System.Text;

namespace PulseMQ.Batches;

/// <summary>
/// The part of a record that is the same in any batch. It refers to the application's arrays, so it
/// must be encoded before the send returns.
/// </summary>
internal readonly struct RecordBody
{
    private readonly byte[]? key;
    private readonly byte[]? value;
    private readonly Header[] headers;

    public RecordBody(ProducerRecord record)
    {
        (key, value, headers) = (record.Key, record.Value, SentHeaders.Of(record));
        var size = FieldSize(key?.Length) + FieldSize(value?.Length);
        foreach (var header in headers)
        {
            size += FieldSize(Encoding.UTF8.GetByteCount(header.Name));
            size += FieldSize(header.Value?.Length);
        }

        Size = checked((int)(size + Output.ZigzagSize(headers.Length)));
    }

    /// <summary>The exact number of bytes that WriteTo adds.</summary>
    public int Size { get; }

    public void WriteTo(Output output)
    {
        output.Field(key);
        output.Field(value);
        output.Zigzag(headers.Length);
        foreach (var header in headers)
        {
            output.Field(Encoding.UTF8.GetBytes(header.Name));
            output.Field(header.Value);
        }
    }

    private static long FieldSize(long? length) => Output.ZigzagSize(length ?? -1) + (length ?? 0);
}
