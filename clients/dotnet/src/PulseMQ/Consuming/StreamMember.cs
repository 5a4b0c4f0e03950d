namespace PulseMQ.Consuming;

/// <summary>
/// "The member's loop" of docs/protocol/behaviour.md: applies assignments, calls the callbacks and
/// commits, whether the application polls or not.
/// </summary>
internal sealed class StreamMember(
    Cluster cluster,
    JoinGroupRequest join,
    GroupOptions options,
    GroupConsumer consumer,
    Fetcher fetcher,
    GroupOffsets offsets,
    Handout handout)
{
    // How soon it is noticed that the application is away or back, or that a partition is lost.
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(200);

    private readonly Signal changed = new(cluster.Loop);
    private readonly TaskCompletionSource<MqException?> ended = new();
    private readonly HashSet<Ownership> takingOver = [];
    private readonly List<(OwnedPartition Owned, MqException? Failure)> taken = [];
    private readonly StartPositions starts = new(cluster, options.Start);
    private Membership? membership;
    private Assignment? assignment;
    private Deadline? closeBy;

    public async Task Run()
    {
        MqException? failure = null;
        try
        {
            var (committing, nextCommit) =
                (Task.CompletedTask, Deadline.After(options.CommitInterval));
            var newStart = false;
            while (closeBy is null)
            {
                await FollowApplication();
                await DropLost();
                var applied = await Apply();

                // A new start position is committed at once, because "latest" keeps moving.
                newStart |=
                    options.Start.Kind is not null && taken.Exists(each => each.Owned.NeedsCommit);
                await BeginTaken();
                if (nextCommit.Passed || newStart)
                {
                    newStart &= !committing.IsCompleted;
                    nextCommit = Deadline.After(options.CommitInterval);
                    committing = committing.IsCompleted ? Commit(Deadline.Never) : committing;
                }

                await changed.Until(
                    () => assignment != applied || taken.Count > 0 || closeBy is not null,
                    nextCommit.AtMost(Tick));
            }

            await DropLost();
            failure = await Revoke(offsets.Where(_ => true), closeBy.Value);
        }
        catch (Exception e)
        {
            handout.End(new(ErrorKind.Callback, "the consumer stopped unexpectedly", e));
        }

        Assigned(null);
        fetcher.Close();
        await (membership?.Leave(true, closeBy ?? Deadline.Never) ?? Task.CompletedTask);
        cluster.Unregister(this);
        ended.SetResult(failure);
    }

    /// <summary>Gives why the last commit failed, if it did.</summary>
    public async Task<MqException?> Close(Deadline deadline, bool waitForApplication)
    {
        handout.End(MqException.Closed("consumer"));
        await fetcher.Changed.Until(
            () => !waitForApplication || !handout.Enumerating || handout.AtHand.Count == 0,
            deadline);
        handout.Abandon();
        closeBy ??= deadline;
        changed.Pulse();
        try
        {
            return await Deadline.After(deadline.Timeout + (3 * Deadline.Grace)).Wait(ended.Task);
        }
        catch (MqException late)
        {
            return late;
        }
    }

    private void Assigned(Assignment? next)
    {
        assignment = next;
        if (next is null)
        {
            foreach (var owned in offsets.Owned.Values)
            {
                Lose(owned);
            }
        }

        changed.Pulse();
    }

    private void Lose(OwnedPartition owned)
    {
        owned.Lost = true;
        fetcher.Remove(owned.Partition);
    }

    /// <summary>Is in the group as long as the application polls.</summary>
    private async Task FollowApplication()
    {
        var absent = handout.Absence > options.PollInterval;
        if (membership is null && !absent)
        {
            membership = new(cluster, join, starts, Assigned, handout.End);
            cluster.Loop.Start(membership.Run);
        }
        else if (membership is not null && absent)
        {
            cluster.Loop.Warn($"no poll for {options.PollInterval}; leaving group {join.Group}");
            await Commit(default);
            Assigned(null);
            await membership.Leave(false, Deadline.Never);
            membership = null;
        }
    }

    private Task DropLost()
    {
        var lost = offsets.Where(owned => owned.Lost);
        lost.ForEach(Forget);
        return Tell(options.OnLost, lost);
    }

    private void Forget(Partition partition)
    {
        Lose(offsets.Owned[partition]);
        offsets.Owned.Remove(partition);
    }

    private async Task<Assignment?> Apply()
    {
        if (assignment is not { } target)
        {
            takingOver.Clear();
            return null;
        }

        var leaving =
            offsets.Where(each => !each.Lost && !target.Partitions.Contains(each.Ownership));
        await Revoke(leaving, Deadline.After(0.75 * options.RebalanceTimeout));
        target.Applied();
        takingOver.IntersectWith(target.Partitions);
        var missing = target.Partitions.Where(each => !offsets.Owned.ContainsKey(each.Partition));

        // One callback for all of them, unless a leader takes long.
        if (missing.Where(takingOver.Add).Select(TakeOver).ToList() is [_, ..] begun)
        {
            await Task.WhenAny(Task.WhenAll(begun), Task.Delay(Deadline.Grace));
        }

        return target;
    }

    private async Task<MqException?> Revoke(List<Partition> partitions, Deadline deadline)
    {
        if (partitions.Count == 0)
        {
            return null;
        }

        partitions.ForEach(fetcher.Remove);
        await fetcher.Changed.Until(() => !partitions.Any(IsInProgress), deadline);
        await Tell(options.OnRevoked, partitions);
        var failure = await Commit(deadline, [.. partitions]);
        partitions.ForEach(Forget);
        return failure;
    }

    /// <summary>A rebalance waits for an open transaction, but closing does not.</summary>
    private bool IsInProgress(Partition partition) =>
        handout.AtHand.Contains(offsets.Owned[partition])
            || (closeBy is null && offsets.Owned[partition].Staged is not null);

    private bool IsAssigned(Ownership ownership) =>
        assignment?.Partitions.Contains(ownership) ?? false;

    private async Task TakeOver(Ownership ownership)
    {
        var backoff = Backoff.Reconnect();
        while (IsAssigned(ownership))
        {
            try
            {
                var owned = await offsets.TakeOver(ownership, starts.Of(ownership));
                taken.Add((owned, null));
                break;
            }
            catch (MqException e) when (e.Code == Code.StaleEpoch)
            {
                break;
            }
            catch (MqException e)
            {
                if (!e.Retriable && e.Code is not (Code.UnknownTopic or Code.InvalidPartition))
                {
                    taken.Add((new(ownership, offsets), e));
                    break;
                }

                await cluster.Metadata.Recover(ownership.Partition, e, backoff);
            }
        }

        changed.Pulse();
    }

    private Task BeginTaken()
    {
        List<Partition> begun = [];
        foreach (var (owned, failure) in taken)
        {
            takingOver.Remove(owned.Ownership);
            if (IsAssigned(owned.Ownership) && offsets.Owned.TryAdd(owned.Partition, owned))
            {
                var cursor = new Cursor(
                    owned.Partition,
                    owned.Ownership.TopicId,
                    owned.Processed) { Notice = failure is null ? null : (failure, null) };
                fetcher.Add(cursor);
                offsets.Activate(owned);
                begun.Add(owned.Partition);
            }
        }

        taken.Clear();
        return Tell(options.OnAssigned, begun);
    }

    private async Task Tell(RebalanceCallback? callback, List<Partition> partitions)
    {
        if (callback is not null && partitions.Count > 0)
        {
            handout.Withheld = true;
            try
            {
                await Task.Run(() => callback(consumer, partitions));
            }
            catch (Exception e)
            {
                cluster.Loop.Warn($"a rebalance callback of group '{consumer.Group}' failed", e);
            }

            handout.Withheld = false;
            fetcher.Changed.Pulse();
        }
    }

    private async Task<MqException?> Commit(Deadline deadline, HashSet<Partition>? only = null)
    {
        try
        {
            var limit = deadline.AtMost(cluster.Options.ConnectTimeout).AtLeast(Deadline.Grace);
            await offsets.Commit(each => only?.Contains(each) ?? true, limit);
            return null;
        }
        catch (MqException e)
        {
            cluster.Loop.Warn($"group {join.Group} may receive some messages again", e);
            return e;
        }
    }
}
