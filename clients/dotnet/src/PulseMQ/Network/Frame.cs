using System.Buffers;
using System.Buffers.Binary;

namespace PulseMQ.Network;

/// <summary>One frame: docs/protocol/framing.md.</summary>
internal readonly record struct Frame(int Command, ulong Id, ReadOnlyMemory<byte> Payload)
{
    public const int AnswerBit = 0x80;
    public const int Error = 0xff;
    private const int HeaderBytes = 10;
    private const int BytesMax = 64 << 20;
    private const byte Version = 1;

    /// <summary>
    /// Bytes to send after the payload, in an array from the shared pool. Write returns the array
    /// to the pool. If the frame is never written, the array is garbage collected.
    /// </summary>
    public ArraySegment<byte> PooledTail { get; init; }

    /// <summary>Whether this is a METADATA request that waits at the broker for a leader change.</summary>
    public bool IsWatch { get; init; }

    /// <summary>The number of bytes after the header.</summary>
    public int Size => Payload.Length + PooledTail.Count;

    public static Frame Of(int command, ulong id, Action<Writer> message)
    {
        var writer = new Writer();
        message(writer);
        return new(command, id, writer.Done);
    }

    /// <summary>
    /// Any byte is a sign of life: a large frame may take longer than a keepalive.
    /// </summary>
    public static async ValueTask<Frame> Read(Stream stream, Action heard)
    {
        var prefix = new byte[sizeof(int)];
        await stream.ReadExactlyAsync(prefix);
        var length = BinaryPrimitives.ReadInt32BigEndian(prefix);
        if (length is < HeaderBytes or > BytesMax)
        {
            throw new MalformedException(
                "invalid frame: check that this is a PulseMQ port, and use mqs:// for TLS");
        }

        var bytes = GC.AllocateUninitializedArray<byte>(length);
        for (var at = 0; at < length; heard())
        {
            at += await stream.ReadAtLeastAsync(bytes.AsMemory(at), 1);
        }

        return new(
            bytes[1],
            BinaryPrimitives.ReadUInt64BigEndian(bytes.AsSpan(2)),
            bytes.AsMemory(HeaderBytes));
    }

    public async ValueTask Write(Stream stream)
    {
        var header = new Writer();
        header.I32(HeaderBytes + Size);
        header.U8(Version);
        header.U8((byte)Command);
        header.U64(Id);
        await stream.WriteAsync(header.Done).ConfigureAwait(false);
        await stream.WriteAsync(Payload).ConfigureAwait(false);
        if (PooledTail.Array is { } array)
        {
            await stream.WriteAsync(PooledTail).ConfigureAwait(false);
            ArrayPool<byte>.Shared.Return(array);
        }
    }

    public bool Is<T>()
        where T : IMessage<T> => Command == (T.Command | (T.Answer ? AnswerBit : 0));

    public T As<T>()
        where T : IMessage<T>
        {
        return Is<T>()
            ? T.Read(new Reader(Payload))
            : throw new MalformedException($"expected {typeof(T).Name}, but got command {Command}");
    }
}
