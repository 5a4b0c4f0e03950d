namespace PulseMQ;

/// <summary>
/// An exception that reports that a job's outcome may have been stored, although the code is
/// <c>LeaseLost</c>. The client resent the outcome after a connection loss or a leader change.
/// Either the first request had settled the job, or the job has gone to another worker.
/// </summary>
public sealed class MaybeSettledException : MqException
{
    internal MaybeSettledException(long offset)
        : base(
            Code.LeaseLost,
            $"the outcome for offset {offset} may have been stored: it was resent after a"
                + " connection loss or a leader change, and the job was already settled or"
                + " delivered again")
    {
    }
}
