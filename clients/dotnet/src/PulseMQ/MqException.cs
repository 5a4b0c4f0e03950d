namespace PulseMQ;

/// <summary>The category of an error.</summary>
public enum ErrorKind
{
    /// <summary>
    /// The broker rejected the request, or the client knows that it would. The error code gives the
    /// reason.
    /// </summary>
    Refused,

    /// <summary>
    /// No broker was reachable, or the connection was lost before the response arrived.
    /// </summary>
    Connection,

    /// <summary>
    /// The TLS handshake failed, the broker's identity could not be verified, or a token would have
    /// been sent unencrypted.
    /// </summary>
    Security,

    /// <summary>
    /// The operation timed out. The inner exception is the last error, if there was one.
    /// </summary>
    Timeout,

    /// <summary>The producer's buffer stayed full for the whole delivery timeout.</summary>
    BufferFull,

    /// <summary>The client, producer or consumer is closed.</summary>
    Closed,

    /// <summary>An application callback threw the inner exception.</summary>
    Callback,

    /// <summary>A transaction may or may not have committed.</summary>
    OutcomeUnknown,

    /// <summary>
    /// A flush or close found failed sends whose errors nobody has received, or a send of a group's
    /// handler was canceled.
    /// </summary>
    SendsFailed,

    /// <summary>
    /// A message was not acked before the next read or a commit, and will be redelivered. The
    /// consumer stays usable.
    /// </summary>
    Unfinished,
}

/// <summary>
/// The base class of the client's exceptions. Invalid arguments, API misuse and cancellation throw
/// the standard .NET exceptions instead.
/// </summary>
public class MqException : Exception
{
    internal MqException(ErrorKind kind, string message, Exception? cause = null)
        : this(kind, message, Describe(message, cause), cause) { }

    private MqException(ErrorKind kind, string message, string fullMessage, Exception? cause)
        : base(fullMessage, cause)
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

    internal MqException(Code code, string text, Exception cause)
        : base($"{text}: {cause.Message}", cause) =>
        Details = new Failure { Code = code, Text = text };

    internal MqException(string context, MqException failure)
        : base(Describe(context, failure), failure.InnerException)
        {
        Kind = failure.Kind;
        Details = failure.Details;
        PasswordOutdated = failure.PasswordOutdated;
        Misconfigured = failure.Misconfigured;
    }

    /// <summary>Gets the category of this error.</summary>
    public ErrorKind Kind { get; }

    /// <summary>Gets the broker's full error response, including any limits and offsets.</summary>
    public Failure Details { get; }

    /// <summary>
    /// Gets the broker's error code, or <c>None</c> if the kind is not <c>Refused</c>.
    /// </summary>
    public Code Code => Details.Code;

    /// <summary>Gets whether retrying the same call may succeed.</summary>
    public bool Retriable =>
        Kind is ErrorKind.Connection or ErrorKind.Timeout or ErrorKind.BufferFull
            || Tables.Retriable(Code);

    /// <summary>
    /// Gets whether the cause can end without a change to the application, as when a permission is
    /// granted again. A consumer that throws such an error resumes by itself, so keep polling. It is
    /// false for the errors of a consumer that has ended, and for a password that the broker has
    /// rejected for 30 seconds.
    /// </summary>
    public bool Temporary =>
        !EndedMember && !PasswordOutdated && (Retriable || Tables.Temporary(Code));

    internal bool EndedMember { get; init; }

    /// <summary>Whether the password has been wrong for so long that waiting won't help.</summary>
    internal bool PasswordOutdated { get; init; }

    /// <summary>Whether the client's own options forbid the connection, so a retry can't help.</summary>
    internal bool Misconfigured { get; init; }

    internal static MqException Closed(string what) =>
        new(ErrorKind.Closed, $"the {what} is closed");

    internal static MqException Unfinished(Partition partition, long offset, string when, string advice) =>
        new(ErrorKind.Unfinished, $"{partition} offset {offset} was not acked {when}, and will be redelivered. {advice}");

    /// <summary>Creates a connection error whose message already describes its cause.</summary>
    internal static MqException Unreachable(string message, Exception cause) =>
        new(ErrorKind.Connection, message, message, cause);

    internal static void ThrowIfSet(Failure? error)
    {
        if (error is { Code: not Code.None })
        {
            throw new MqException(error);
        }
    }

    /// <summary>Puts the innermost of the client's own errors first.</summary>
    private static string Describe(string message, Exception? cause) => cause switch
    {
        null => message,
        MqException => $"{cause.Message}; {message}",
        _ => $"{message}: {cause.Message}",
    };
}

/// <summary>An exception that reports that the broker did not acknowledge a message.</summary>
public sealed class SendException : MqException
{
    internal SendException(string to, MqException failure, int attempts = 0, bool unsure = false)
        : base($"the message for {to} {State(unsure)} (attempts: {attempts})", failure)
        {
        Attempts = attempts;
        MaybeStored = unsure;
    }

    /// <summary>Gets how many times the message was sent.</summary>
    public int Attempts { get; }

    /// <summary>
    /// Gets whether the message may have been stored. If so, sending it again can create a
    /// duplicate.
    /// </summary>
    public bool MaybeStored { get; }

    internal SendException Copy() => (SendException)MemberwiseClone();

    private static string State(bool unsure) => unsure ? "may have been stored" : "was not stored";
}

/// <summary>
/// An exception from a flush or close that reports failed sends whose errors the application has not
/// received. The inner exception is the first <see cref="SendException"/>.
/// </summary>
public sealed class SendsFailedException : MqException
{
    internal SendsFailedException(long count, SendException first)
        : base(ErrorKind.SendsFailed, $"sends failed and were not awaited (count: {count})", first) =>
        Count = count;

    /// <summary>Gets the number of failed sends.</summary>
    public long Count { get; }
}

/// <summary>
/// An exception that reports that a transaction was aborted, so none of it took effect. The inner
/// exception is the cause.
/// </summary>
public sealed class MqTransactionAbortedException : MqException
{
    internal MqTransactionAbortedException(Exception cause)
        : base(Code.TransactionAborted, "the transaction was aborted", cause)
    {
    }
}

/// <summary>
/// An exception that reports that a transaction may or may not have committed. It is still atomic.
/// The inner exception is the cause, which is usually a cancellation or a closed client.
/// </summary>
public sealed class MqOutcomeUnknownException : MqException
{
    internal MqOutcomeUnknownException(Exception cause)
        : base(ErrorKind.OutcomeUnknown, "the transaction may or may not have committed", cause)
    {
    }
}

/// <summary>An error in one partition. Keep polling to read the others.</summary>
public sealed class PartitionException : MqException
{
    internal PartitionException(Partition partition, MqException failure, bool stopped)
        : base((stopped ? "stopped reading " : "continuing to read ") + partition, failure)
        {
        Partition = partition;
        Stopped = stopped;
    }

    /// <summary>Gets the affected partition.</summary>
    public Partition Partition { get; }

    /// <summary>
    /// Gets whether the partition is stopped. If false, reading continues at another offset. After a
    /// <see cref="MqException.Temporary"/> error, a stopped partition resumes by itself. Otherwise,
    /// it waits for a seek or a new assignment, or the next poll reports that the member has ended.
    /// </summary>
    public bool Stopped { get; }

    /// <summary>Where reading continues, if the partition is not stopped.</summary>
    internal Place? Next { get; init; }

    /// <summary>Whether the application has to decide where reading continues.</summary>
    internal bool NeedsSeek => Code is Code.OffsetOutOfRange or Code.CorruptRecord
        or Code.CorruptBatch or Code.UnknownTopic or Code.InvalidPartition;
}
