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
    private readonly List<OwnedPartition> taken = [];
    private readonly Outages<string> groupOutages = new(cluster, "participating in group");
    private readonly Outages<Partition> takeoverOutages = new(cluster, "taking over");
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
            while (closeBy is null && handout.Status.Failure is null)
            {
                await FollowApplication();
                await DropLost();
                handout.DetachOverdueCalls(options.PollInterval);
                var applied = await Apply();

                // A new start position is committed at once, because "latest" keeps moving.
                newStart |=
                    options.Start.Kind is not null && taken.Exists(each => each.NeedsCommit);
                await BeginTaken();
                if (nextCommit.Passed || newStart)
                {
                    nextCommit = Deadline.After(options.CommitInterval);
                    if (committing.IsCompleted)
                    {
                        committing = Commit(Deadline.Never, deferrable: !newStart);
                        newStart = false;
                    }
                }

                await changed.Until(
                    () => assignment != applied || taken.Count > 0 || closeBy is not null,
                    nextCommit.AtMost(Tick));
            }

            closeBy ??= Deadline.After(Deadline.CloseTimeout);
            await DropLost();
            failure = await Revoke(offsets.Where(_ => true), closeBy.Value);

            // The revoke callback may have discarded records, so no later commit may cover them.
            if (options.OnRevoked is not null)
            {
                Assigned(null);
            }

            offsets.Closed = true;
        }
        catch (Exception e)
        {
            handout.Status.Fail(new(ErrorKind.Callback, "the consumer stopped unexpectedly", e));
        }

        Assigned(null);
        fetcher.Close();
        var returning = handout.Status.Failure is null;
        await (membership?.Leave(returning, closeBy ?? Deadline.Never) ?? Task.CompletedTask);
        cluster.Unregister(this);
        ended.SetResult(failure);
    }

    /// <summary>Gives why the last commit failed, if it did.</summary>
    public async Task<MqException?> Close(Deadline deadline, bool waitForApplication)
    {
        handout.Status.Close();
        await fetcher.Changed.Until(() => !waitForApplication || !handout.IsWorking, deadline);
        if (handout.IsWorking)
        {
            cluster.Loop.Warn(
                $"closing a consumer of group {join.Group} while it is processing messages; "
                + "the next consumer repeats them");
            handout.GiveUp();
        }

        closeBy ??= deadline;
        changed.Pulse();
        fetcher.Changed.Pulse();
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
        if (next is null && !offsets.Closed)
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
        owned.CancelCalls();
        fetcher.Remove(owned.Partition);
        fetcher.Changed.Pulse();
    }

    /// <summary>Is in the group as long as the application polls.</summary>
    private async Task FollowApplication()
    {
        var absent = handout.Activity.Absence(options.Concurrency) > options.PollInterval;
        if (membership is null && !absent)
        {
            membership = new(cluster, join, starts, Assigned, handout.Status, groupOutages);
            cluster.Loop.Start(membership.Run);
        }
        else if (membership is not null && absent)
        {
            var reason = handout.Activity.Calls.Count > 0
                ? $"a handler did not return within PollInterval ({options.PollInterval})"
                : $"no poll for {options.PollInterval}";
            cluster.Loop.Warn($"{reason}; leaving group {join.Group}");
            await Commit(default);
            Assigned(null);
            await membership.Leave(false, Deadline.Never);
            membership = null;
        }
    }

    private Task DropLost()
    {
        var lost = offsets.Where(owned => owned.Lost);
        Forget(lost);
        return Tell(options.OnLost, lost);
    }

    private void Forget(List<Partition> partitions)
    {
        var repeated = partitions.FindAll(each => offsets.Owned[each].HasUncommitted);
        if (repeated is [var first, ..])
        {
            var others = repeated.Count > 1 ? $" and {repeated.Count - 1} more" : "";
            cluster.Loop.Warn(
                "a partition has moved before its messages were committed; its next consumer "
                + $"repeats them (group {join.Group}, {first}{others})");
        }

        foreach (var partition in partitions)
        {
            Lose(offsets.Owned[partition]);
            offsets.Owned.Remove(partition);
        }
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
        Forget(leaving);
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
        partitions.ForEach(each => offsets.Owned[each].Revoking = true);
        await fetcher.Changed.Until(() => !partitions.Exists(IsInProgress), deadline);
        partitions.ForEach(CancelCalls);
        await Tell(options.OnRevoked, partitions);
        return await Commit(deadline, [.. partitions]);
    }

    private void CancelCalls(Partition partition)
    {
        var owned = offsets.Owned[partition];
        if (owned.LiveCalls().Any())
        {
            cluster.Loop.Warn(
                $"a handler of group {join.Group} did not return in time; the next consumer of "
                + $"{partition} repeats its messages from offset {owned.LiveCalls().Min()}");
            owned.CancelCalls();
        }
    }

    /// <summary>
    /// A rebalance waits for open records and transactions, but closing does not. In manual mode, a
    /// revoke callback may be what finishes the records of earlier reads.
    /// </summary>
    private bool IsInProgress(Partition partition)
    {
        var owned = offsets.Owned[partition];
        var open = options is { AutoMark: false, OnRevoked: not null } ? handout.InLastPoll(owned) : owned.IsBusy;
        return owned.LiveCalls().Any() || (closeBy is null && (open || owned.Staged is not null));
    }

    private bool IsAssigned(Ownership ownership) =>
        assignment?.Partitions.Contains(ownership) ?? false;

    private async Task TakeOver(Ownership ownership)
    {
        var (partition, backoff) = (ownership.Partition, Backoff.Reconnect());
        while (IsAssigned(ownership))
        {
            try
            {
                taken.Add(await offsets.TakeOver(ownership, starts.Of(ownership)));
                takeoverOutages.Ended(partition);
                break;
            }
            catch (MqException e) when (e.Code == Code.StaleEpoch)
            {
                // The next assignment normally takes the partition away during this pause.
                await Task.Delay(takeoverOutages.NextPause(partition, e));
            }
            catch (MqException e)
                when (cluster.Retries(e) || e.Code is Code.UnknownTopic or Code.InvalidPartition)
            {
                takeoverOutages.Retrying(partition, e, backoff);
                await cluster.Metadata.Recover(partition, e, backoff);
            }
            catch (MqException e)
            {
                if (!IsAssigned(ownership) || !handout.Status.Stop(takeoverOutages, partition, e))
                {
                    break;
                }

                await Task.Delay(takeoverOutages.NextPause(partition, e));
            }
        }

        changed.Pulse();
    }

    private Task BeginTaken()
    {
        List<Partition> begun = [];
        foreach (var owned in taken)
        {
            takingOver.Remove(owned.Ownership);
            if (IsAssigned(owned.Ownership) && offsets.Owned.TryAdd(owned.Partition, owned))
            {
                fetcher.Add(new(owned.Partition, owned.Ownership.TopicId, owned.Processed));
                offsets.Activate(owned);
                begun.Add(owned.Partition);
                if (handout.IsBlocked(owned.Partition))
                {
                    cluster.Loop.Warn(
                        $"{owned.Partition} is not being read until an earlier handler call returns "
                        + $"(group {join.Group})");
                }
            }
        }

        taken.Clear();
        return Tell(options.OnAssigned, begun, mustSucceed: true);
    }

    private async Task Tell(RebalanceCallback? callback, List<Partition> partitions, bool mustSucceed = false)
    {
        if (callback is not null && partitions.Count > 0)
        {
            handout.Withheld = true;
            try
            {
                await Task.Run(() =>
                {
                    handout.InsideCallback.Value = true;
                    return callback(consumer, partitions);
                });
            }
            catch (Exception e) when (mustSucceed)
            {
                // The callback may not have done its seek, so any position could be wrong.
                handout.Status.Fail(new(ErrorKind.Callback, $"OnAssigned failed in group '{join.Group}'", e));
            }
            catch (Exception e)
            {
                cluster.Loop.Warn($"a rebalance callback of group '{consumer.Group}' failed", e);
            }

            handout.Withheld = false;
            fetcher.Changed.Pulse();
        }
    }

    private async Task<MqException?> Commit(
        Deadline deadline, HashSet<Partition>? only = null, bool deferrable = false)
    {
        try
        {
            var limit = deadline.AtMost(cluster.Options.ConnectTimeout).AtLeast(Deadline.Grace);
            await offsets.Commit(each => only?.Contains(each) ?? true, limit, deferrable);
            return null;
        }
        catch (MqException e)
        {
            cluster.Loop.Warn($"group {join.Group} may receive some messages again", e);
            return e;
        }
    }
}
