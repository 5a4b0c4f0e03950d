namespace PulseMQ.Wire;

/// <summary>A protocol structure, as described in docs/protocol/types.md.</summary>
/// <typeparam name="T">The implementing type.</typeparam>
public interface IStructure<T>
{
    /// <summary>Decodes the structure. Byte fields share memory with the input.</summary>
    static abstract T Read(Reader r);

    /// <summary>Encodes the structure and appends it to the output.</summary>
    void Write(Writer w);
}

/// <summary>A structure that is the payload of a frame.</summary>
/// <typeparam name="T">The implementing type.</typeparam>
public interface IMessage<T> : IStructure<T>
{
    /// <summary>Gets the command number.</summary>
    static abstract byte Command { get; }

    /// <summary>Gets the command version that this layout describes.</summary>
    static abstract byte Version { get; }

    /// <summary>Gets whether the frame has the response bit set.</summary>
    static abstract bool Answer { get; }
}
