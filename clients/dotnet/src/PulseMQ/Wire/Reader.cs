using System.Buffers.Binary;
using System.Text;

namespace PulseMQ.Wire;

/// <summary>
/// A decoder for protocol payloads. It validates each length before allocating memory. Each method
/// takes a field name to use in error messages.
/// </summary>
public sealed class Reader(ReadOnlyMemory<byte> data)
{
    private static readonly UTF8Encoding Utf8 = new(false, throwOnInvalidBytes: true);

    private readonly ReadOnlyMemory<byte> data = data;
    private int at;
    private int end = data.Length;

    private ReadOnlyMemory<byte> Take(int size, string field)
    {
        if (size > end - at)
        {
            throw new MalformedException($"{field} at byte {at} needs {size} bytes, but only {end - at} remain");
        }

        at += size;
        return data.Slice(at - size, size);
    }

    /// <summary>Reads a bool.</summary>
    public bool Bool(string field) => U8(field) switch
    {
        0 => false,
        1 => true,
        var value => throw new MalformedException($"{field} is {value}: must be 0 or 1"),
    };

    /// <summary>Reads an unsigned 8-bit integer.</summary>
    public byte U8(string field) => Take(1, field).Span[0];

    /// <summary>Reads an unsigned 16-bit integer.</summary>
    public ushort U16(string field) => BinaryPrimitives.ReadUInt16BigEndian(Take(2, field).Span);

    /// <summary>Reads a signed 16-bit integer.</summary>
    public short I16(string field) => BinaryPrimitives.ReadInt16BigEndian(Take(2, field).Span);

    /// <summary>Reads an unsigned 32-bit integer.</summary>
    public uint U32(string field) => BinaryPrimitives.ReadUInt32BigEndian(Take(4, field).Span);

    /// <summary>Reads a signed 32-bit integer.</summary>
    public int I32(string field) => BinaryPrimitives.ReadInt32BigEndian(Take(4, field).Span);

    /// <summary>Reads an unsigned 64-bit integer.</summary>
    public ulong U64(string field) => BinaryPrimitives.ReadUInt64BigEndian(Take(8, field).Span);

    /// <summary>Reads a signed 64-bit integer.</summary>
    public long I64(string field) => BinaryPrimitives.ReadInt64BigEndian(Take(8, field).Span);

    /// <summary>Reads a topic ID.</summary>
    public Guid TopicId(string field) => new(Take(16, field).Span, bigEndian: true);

    /// <summary>Reads an unsigned varint, as used for lengths, counts and tags.</summary>
    public int Uvarint(string field)
    {
        long value = 0;
        for (var shift = 0; ; shift += 7)
        {
            var next = U8(field);
            value |= (long)(next & 0x7f) << shift;
            if (shift > 28 || value > int.MaxValue)
            {
                throw new MalformedException($"{field}: varint exceeds {int.MaxValue}");
            }

            if (next < 0x80)
            {
                return next > 0 || shift == 0
                    ? (int)value
                    : throw new MalformedException($"{field}: varint is not minimally encoded");
            }
        }
    }

    /// <summary>Reads length-prefixed bytes as a slice of the payload.</summary>
    public ReadOnlyMemory<byte> Bytes(string field) => Take(Uvarint(field), field);

    /// <summary>Reads a UTF-8 string.</summary>
    public string Text(string field)
    {
        try
        {
            return Utf8.GetString(Bytes(field).Span);
        }
        catch (DecoderFallbackException e)
        {
            throw new MalformedException($"{field} is not valid UTF-8", e);
        }
    }

    /// <summary>Reads a list whose items are each at least <c>least</c> bytes long.</summary>
    public IReadOnlyList<T> List<T>(string field, int least, Func<T> item)
    {
        ArgumentNullException.ThrowIfNull(item);
        var count = Uvarint(field);
        if ((long)count * least > end - at)
        {
            throw new MalformedException($"{field}: {count} items do not fit in {end - at} bytes");
        }

        var list = new T[count];
        for (var i = 0; i < count; i++)
        {
            list[i] = item();
        }

        return list;
    }

    /// <summary>
    /// Yields the tag of each tagged field. The caller must read or skip each value before
    /// continuing.
    /// </summary>
    public IEnumerable<int> Tags(string owner)
    {
        var (last, outer) = (-1, end);
        for (var left = Uvarint(owner); left > 0; left--)
        {
            var tag = Uvarint(owner);
            if (tag <= last)
            {
                throw new MalformedException($"{owner}: tag {tag} is out of order after tag {last}");
            }

            last = tag;
            var size = Uvarint(owner);
            Take(size, owner);
            end = at;
            at -= size;
            yield return tag;
            if (at != end)
            {
                throw new MalformedException($"{owner}: the value of tag {tag} has trailing bytes");
            }

            end = outer;
        }
    }

    /// <summary>Skips the value of a tagged field.</summary>
    public void Skip() => at = end;

    /// <summary>Skips tagged fields.</summary>
    public void SkipTags(string owner)
    {
        foreach (var _ in Tags(owner))
        {
            Skip();
        }
    }

    /// <summary>Reads the rest of the payload as a slice.</summary>
    public ReadOnlyMemory<byte> Rest() => Take(end - at, "the rest");

    /// <summary>Checks that no bytes remain after the last field.</summary>
    public void End()
    {
        if (at != end)
        {
            throw new MalformedException($"{end - at} unexpected bytes after the last field");
        }
    }

    internal static ReadOnlyMemory<byte> Recode<T>(ReadOnlyMemory<byte> payload)
        where T : IStructure<T>
    {
        var r = new Reader(payload);
        var message = T.Read(r);
        r.End();
        var w = new Writer();
        message.Write(w);
        return w.Done;
    }
}
