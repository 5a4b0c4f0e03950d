namespace PulseMQ.Network;

/// <summary>
/// What a group member's polls and its background tasks know about each other. It outlasts the
/// member's sessions. "polls" wakes the waiting polls.
/// </summary>
internal sealed class MemberStatus(Loop loop, Signal polls)
{
    // At most one error for each partition, and one for the member.
    private readonly List<MqException> unreported = [];
    private Deadline sessionEnd = Deadline.Never;

    public bool Closed { get; private set; }

    /// <summary>Whether the member is a hosted worker, which has no caller to get an error.</summary>
    public bool InBackground { get; init; }

    public bool HasJoined => sessionEnd != Deadline.Never;

    /// <summary>Whether other members may own the partitions, as after a suspension.</summary>
    public bool SessionExpired => sessionEnd.Passed;

    /// <summary>The permanent error that has ended the member. It then leaves its group.</summary>
    public MqException? Failure { get; private set; }

    /// <summary>Returns whether the member keeps trying after an error.</summary>
    public bool Survives(MqException failure) =>
        failure.Temporary || (InBackground && failure is { PasswordOutdated: true, EndedMember: false });

    public void RenewSession(Deadline end)
    {
        if (SessionExpired)
        {
            polls.Pulse();
        }

        sessionEnd = end;
    }

    /// <summary>Makes one poll throw an error.</summary>
    public void Report(MqException error)
    {
        var partition = (error as PartitionException)?.Partition;
        unreported.RemoveAll(each => (each as PartitionException)?.Partition == partition);
        unreported.Add(error);
        polls.Pulse();
    }

    /// <summary>Reports a stopped partition once. Returns false if its error ends the member.</summary>
    public bool Stop(Outages<Partition> outages, Partition partition, MqException failure)
    {
        if (outages.Stopped(partition, failure))
        {
            Report(new PartitionException(partition, failure, stopped: true));
        }

        if (!Survives(failure))
        {
            Fail(failure);
        }

        return Survives(failure);
    }

    public void Fail(MqException failure)
    {
        if (Failure is null)
        {
            Failure = failure;
            loop.Warn("the consumer has stopped and is leaving its group", failure);
            polls.Pulse();
        }
    }

    public void Close()
    {
        Closed = true;
        polls.Pulse();
    }

    /// <summary>Throws the error that the next poll must return, if any.</summary>
    public void ThrowPending()
    {
        if (Closed)
        {
            throw new MqException("cannot poll", MqException.Closed("consumer"));
        }

        if (unreported is [var first, ..])
        {
            unreported.RemoveAt(0);
            throw first;
        }

        if (Failure is not null)
        {
            throw new MqException("cannot poll", Failure) { EndedMember = true };
        }
    }
}
