using System.Buffers;
using System.Buffers.Binary;
using System.Text;

namespace PulseMQ.Wire;

/// <summary>An encoder for protocol payloads.</summary>
public sealed class Writer
{
    private readonly ArrayBufferWriter<byte> data = new();

    /// <summary>Gets the bytes written so far.</summary>
    public ReadOnlyMemory<byte> Done => data.WrittenMemory;

    /// <summary>Writes a bool.</summary>
    public void Bool(bool value) => U8(value ? (byte)1 : (byte)0);

    /// <summary>Writes an unsigned 8-bit integer.</summary>
    public void U8(byte value)
    {
        data.GetSpan(1)[0] = value;
        data.Advance(1);
    }

    /// <summary>Writes an unsigned 16-bit integer.</summary>
    public void U16(ushort value)
    {
        BinaryPrimitives.WriteUInt16BigEndian(data.GetSpan(2), value);
        data.Advance(2);
    }

    /// <summary>Writes a signed 16-bit integer.</summary>
    public void I16(short value) => U16((ushort)value);

    /// <summary>Writes an unsigned 32-bit integer.</summary>
    public void U32(uint value)
    {
        BinaryPrimitives.WriteUInt32BigEndian(data.GetSpan(4), value);
        data.Advance(4);
    }

    /// <summary>Writes a signed 32-bit integer.</summary>
    public void I32(int value) => U32((uint)value);

    /// <summary>Writes an unsigned 64-bit integer.</summary>
    public void U64(ulong value)
    {
        BinaryPrimitives.WriteUInt64BigEndian(data.GetSpan(8), value);
        data.Advance(8);
    }

    /// <summary>Writes a signed 64-bit integer.</summary>
    public void I64(long value) => U64((ulong)value);

    /// <summary>Writes a topic ID.</summary>
    public void TopicId(Guid value)
    {
        value.TryWriteBytes(data.GetSpan(16), bigEndian: true, out var size);
        data.Advance(size);
    }

    /// <summary>Writes an unsigned varint, as used for lengths, counts and tags.</summary>
    public void Uvarint(int value)
    {
        for (; value > 0x7f; value >>>= 7)
        {
            U8((byte)(value & 0x7f | 0x80));
        }

        U8((byte)value);
    }

    /// <summary>Writes length-prefixed bytes.</summary>
    public void Bytes(ReadOnlyMemory<byte> value)
    {
        Uvarint(value.Length);
        Rest(value);
    }

    /// <summary>Writes a UTF-8 string.</summary>
    public void Text(string value) => Bytes(Encoding.UTF8.GetBytes(value));

    /// <summary>Writes a list.</summary>
    public void List<T>(IReadOnlyList<T> values, Action<T> item)
    {
        ArgumentNullException.ThrowIfNull(values);
        ArgumentNullException.ThrowIfNull(item);
        Uvarint(values.Count);
        foreach (var value in values)
        {
            item(value);
        }
    }

    /// <summary>Writes bytes without a length prefix.</summary>
    public void Rest(ReadOnlyMemory<byte> value) => data.Write(value.Span);

    /// <summary>Writes tagged fields.</summary>
    public void Tags(TagWriter tags)
    {
        ArgumentNullException.ThrowIfNull(tags);
        Uvarint(tags.Count);
        Rest(tags.Body.Done);
    }

    /// <summary>Writes an empty set of tagged fields.</summary>
    public void NoTags() => U8(0);
}

/// <summary>
/// A buffer that collects tagged fields so that their count can be written first.
/// </summary>
public sealed class TagWriter
{
    internal Writer Body { get; } = new();

    internal int Count { get; private set; }

    /// <summary>Adds a field. Tags must be added in ascending order.</summary>
    public void Add(int tag, Action<Writer> write)
    {
        ArgumentNullException.ThrowIfNull(write);
        var value = new Writer();
        write(value);
        Body.Uvarint(tag);
        Body.Bytes(value.Done);
        Count++;
    }
}
