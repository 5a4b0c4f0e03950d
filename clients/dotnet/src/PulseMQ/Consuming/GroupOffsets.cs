namespace PulseMQ.Consuming;

/// <summary>Takes partitions over, and commits them.</summary>
internal sealed class GroupOffsets(Cluster cluster, string group)
{
    private readonly List<OwnedPartition> active = [];

    public Cluster Cluster => cluster;

    public string Group => group;

    public Dictionary<Partition, OwnedPartition> Owned { get; } = [];

    /// <summary>
    /// Whether the member has ended. Its last partitions stay in Owned, so that the application can
    /// still commit them with their owner epochs.
    /// </summary>
    public bool Closed { get; set; }

    public List<Partition> Where(Func<OwnedPartition, bool> condition) =>
        [.. Owned.Values.Where(condition).Select(each => each.Partition)];

    public void Activate(OwnedPartition owned)
    {
        if (!owned.Listed)
        {
            owned.Listed = true;
            active.Add(owned);
        }
    }

    /// <summary>Returns the partitions that are not idle, so a commit needn't visit all.</summary>
    public List<OwnedPartition> Active()
    {
        foreach (var owned in active)
        {
            owned.Listed = !owned.IsIdle && Owned.GetValueOrDefault(owned.Partition) == owned;
        }

        active.RemoveAll(owned => !owned.Listed);
        return [.. active];
    }

    /// <summary>Fences former owners, and finds where to read from.</summary>
    public async Task<OwnedPartition> TakeOver(Ownership ownership, Position start)
    {
        var found = await FetchOnce(ownership);

        // The start is committed: else the next owner would begin at a later "latest".
        var place = found.Offset >= 0 || start == Position.Earliest
            ? found
            : new Place(await cluster.Offset(ownership.Partition, start));
        return new(ownership, this) { Processed = place, Committed = found.Offset };
    }

    public Task<Place> FetchCommitted(Ownership ownership) =>
        cluster.Retry(ownership.Partition, () => FetchOnce(ownership));

    /// <summary>Commits the selected partitions, with one request for each leader.</summary>
    public Task Commit(Func<Partition, bool> selected, Deadline until, bool deferrable = false)
    {
        var pauses = new Pauses(cluster.Metadata);
        return Cluster.Retry(
            until, () => CommitOnce(selected, pauses, deferrable), _ => pauses.Ended);
    }

    /// <summary>
    /// Commits the offset after a gap before the gap is reported. Otherwise, a program that exits
    /// on the error would get it again after every restart.
    /// </summary>
    public Task CommitGap(Partition partition) =>
        Commit(each => each == partition, Deadline.After(cluster.Options.ConnectTimeout));

    /// <summary>
    /// Commits for the application, which waits only once for an offline partition.
    /// </summary>
    public async Task CommitAndWait()
    {
        var deadline = Deadline.After(cluster.Options.RequestTimeout);
        var due = Active().Select(each => (Owned: each, each.Committable.Offset)).ToList();
        var offline = OfflineAmongHealthy();

        // Even a single attempt would take seconds if it had to connect.
        var unreachable = offline.Where(each => !cluster.ProbeLeader(each, Lane.Group)).ToList();
        var singleAttempt =
            CommitOnce(offline.Except(unreachable).ToHashSet().Contains, new(cluster.Metadata));
        Loop.Forget(singleAttempt);
        try
        {
            await Commit(each => !offline.Contains(each), deadline);
            await deadline.Wait(singleAttempt);
            if (unreachable is [var first, ..])
            {
                throw new MqException(
                    ErrorKind.Connection, $"no connection to the leader of {first}");
            }
        }
        catch (MqException e) when (e.Kind == ErrorKind.Timeout)
        {
            due.ForEach(each => each.Owned.TimedOut = each.Offset);
            throw;
        }
        catch (MqException e) when (e.Retriable)
        {
            throw new MqException(
                ErrorKind.Timeout, "a partition is still unavailable after a timeout", e);
        }

        if (Closed && Where(each => each.Lost && each.Processed.Offset > each.Committed) is [var lost, ..])
        {
            throw new MqException(
                Code.StaleEpoch, $"cannot commit {lost}: the consumer is closed and has given it up");
        }
    }

    /// <summary>
    /// Returns the offline partitions, or none if waiting for them would delay no other partition.
    /// </summary>
    private HashSet<Partition> OfflineAmongHealthy()
    {
        var down = Active().Where(each => each.Offline).Select(Leader).ToHashSet();
        var anyHealthy = down.Count > 0 && Owned.Values.Any(
            each => !each.Offline && (each.NeedsCommit || !down.Contains(Leader(each))));
        return anyHealthy ? [.. Where(each => each.Offline)] : [];
    }

    private async Task<Place> FetchOnce(Ownership ownership)
    {
        var (partition, topicId, epoch) = ownership;
        var request = new FetchOffsetsRequest
        {
            Group = group,
            All = false,
            Items = [new() { TopicId = topicId, Partition = partition.Index, OwnerEpoch = epoch }],
        };
        var answer =
            await cluster.CallLeader<FetchOffsetsResponse>(partition, Lane.Group, request.Write);
        var found = answer.Items[0];
        MqException.ThrowIfSet(found.Error.Code == Code.OffsetOutOfRange ? null : found.Error);
        return new(found.Committed, found.LastEpoch);
    }

    private async Task<bool> CommitOnce(
        Func<Partition, bool> selected, Pauses pauses, bool deferrable = false)
    {
        var due = Active().Where(each => each.NeedsCommit && selected(each.Partition));
        await Task.WhenAll(
            due.GroupBy(Leader).Select(same => CommitAtLeader([.. same], pauses, deferrable)));
        return true;
    }

    /// <summary>A partition whose leader is not known goes alone.</summary>
    private object Leader(OwnedPartition owned) =>
        cluster.Metadata.Known(owned.Partition.Topic) is { } topic
            && topic.Has(owned.Partition.Number)
            ? topic.Leaders[owned.Partition.Number].Node
            : owned;

    private async Task CommitAtLeader(List<OwnedPartition> due, Pauses pauses, bool deferrable)
    {
        var request = new CommitOffsetRequest
        {
            Group = group,
            Seek = false,
            Deferrable = deferrable,
            Items = due.ConvertAll(each => Item(each.Ownership, each.Committable)),
        };
        List<(OwnedPartition Owned, MqException Failure)> failed = [];
        try
        {
            var answer = await cluster.CallLeader<CommitOffsetResponse>(
                due[0].Partition, Lane.Group, request.Write);
            foreach (var (owned, item, result) in due.Zip(request.Items, answer.Items))
            {
                if (result.Error.Code == Code.None || item.Offset < result.Error.Offsets?.Earliest)
                {
                    owned.Confirm(new(item.Offset, item.LastEpoch));
                }
                else
                {
                    failed.Add((owned, new(result.Error)));
                }
            }
        }
        catch (MqException e)
        {
            failed = due.ConvertAll(owned => (owned, e));
        }

        foreach (var (owned, failure) in failed)
        {
            owned.Lost |= failure.Code == Code.StaleEpoch;
            pauses.Add(owned.Partition, failure);
        }

        if (failed is [var first, ..])
        {
            throw new MqException($"cannot commit {first.Owned.Partition}", first.Failure);
        }
    }

    internal static CommitOffsetItem Item(Ownership ownership, Place place) =>
        new()
        {
            TopicId = ownership.TopicId,
            Partition = ownership.Partition.Index,
            OwnerEpoch = ownership.Epoch,
            Offset = place.Offset,
            LastEpoch = place.Epoch,
            Metadata = "",
        };

    /// <summary>The pauses before a commit's next attempt, one for each failed partition.</summary>
    private sealed class Pauses(Metadata metadata)
    {
        private readonly Dictionary<Partition, Backoff> backoffs = [];

        public Task Ended { get; private set; } = Task.CompletedTask;

        public void Add(Partition partition, MqException failure)
        {
            backoffs.TryAdd(partition, Backoff.Retry());
            Ended = Task.WhenAll(Ended, metadata.Recover(partition, failure, backoffs[partition]));
        }
    }
}
