namespace PulseMQ.Wire;

/// <summary>An exception that reports data that violates the protocol.</summary>
public sealed class MalformedException : Exception
{
    /// <summary>Creates an exception whose message describes the invalid field.</summary>
    public MalformedException(string message)
        : base(message)
    {
    }

    /// <summary>Creates an exception with a message and the error that caused it.</summary>
    public MalformedException(string message, Exception inner)
        : base(message, inner)
    {
    }

    /// <summary>Creates an exception with the default message.</summary>
    public MalformedException()
    {
    }
}
