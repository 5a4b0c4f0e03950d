namespace PulseMQ;

/// <summary>What went wrong.</summary>
public enum ErrorKind
{
    /// <summary>A broker refused, or would: the exception's code says why.</summary>
    Refused,

    /// <summary>No broker could be reached, or the connection ended before the answer.</summary>
    Connection,

    /// <summary>The TLS handshake failed, or the broker did not prove who it is.</summary>
    Security,

    /// <summary>The time ran out; the inner exception is the last failure, if any.</summary>
    Timeout,

    /// <summary>The producer's buffer had no room for the whole delivery timeout.</summary>
    BufferFull,

    /// <summary>The client, producer or consumer is closed.</summary>
    Closed,

    /// <summary>A callback of the application threw the inner exception.</summary>
    Callback,
}

/// <summary>
/// The root of all that the client throws, but for wrong arguments and cancellation.
/// </summary>
public class MqException : Exception
{
    internal MqException(ErrorKind kind, string message, Exception? cause = null)
        : base(cause is null ? message : $"{message}: {cause.Message}", cause)
        {
        Kind = kind;
        Details = new Failure { Code = Code.None, Text = message };
    }

    internal MqException(Failure refusal)
        : base($"{refusal.Code}: {refusal.Text}") => Details = refusal;

    internal MqException(Code code, string text)
        : this(new Failure { Code = code, Text = text })
        {
    }

    internal MqException(string context, MqException failure)
        : base($"{context}: {failure.Message}", failure.InnerException)
        {
        Kind = failure.Kind;
        Details = failure.Details;
    }

    /// <summary>What went wrong.</summary>
    public ErrorKind Kind { get; }

    /// <summary>The refusal as the broker sent it: text, limits, offsets.</summary>
    public Failure Details { get; }

    /// <summary>The refusal's code; None for other kinds.</summary>
    public Code Code => Details.Code;

    /// <summary>Whether the same call may succeed later.</summary>
    public bool Retriable =>
        Kind is ErrorKind.Connection or ErrorKind.Timeout or ErrorKind.BufferFull
            || Tables.Retriable(Code);

    internal static MqException Closed(string what) =>
        new(ErrorKind.Closed, $"the {what} is closed");

    internal static void ThrowIfSet(Failure? error)
    {
        if (error is { Code: not Code.None })
        {
            throw new MqException(error);
        }
    }
}

/// <summary>A record was not acknowledged.</summary>
public sealed class SendException : MqException
{
    internal SendException(string to, MqException failure, int attempts = 0, bool unsure = false)
        : base($"a record for {to} {State(unsure)} (sent {attempts} times)", failure)
        {
        Attempts = attempts;
        MaybeStored = unsure;
    }

    /// <summary>How often it was sent.</summary>
    public int Attempts { get; }

    /// <summary>
    /// Whether an attempt may have stored it, so that sending it anew could store it twice.
    /// </summary>
    public bool MaybeStored { get; }

    private static string State(bool unsure) => unsure ? "may be stored" : "is not stored";
}

/// <summary>Something has happened to one partition. The consumer is intact: read on.</summary>
public sealed class PartitionException : MqException
{
    internal PartitionException(Partition partition, MqException failure, bool stopped)
        : base(partition + (stopped ? " is not read any more" : " is read on"), failure)
        {
        Partition = partition;
        Stopped = stopped;
    }

    /// <summary>Which one.</summary>
    public Partition Partition { get; }

    /// <summary>Whether reading it has stopped until a seek; else it goes on elsewhere.</summary>
    public bool Stopped { get; }
}
