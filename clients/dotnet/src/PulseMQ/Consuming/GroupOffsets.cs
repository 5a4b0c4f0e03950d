namespace PulseMQ.Consuming;

/// <summary>How far a partition that the member has taken over has come.</summary>
internal sealed class OwnedPartition(Ownership ownership)
{
    public Ownership Ownership => ownership;
    public Partition Partition => ownership.Partition;
    public Place Given { get; set; } = Place.Unknown;
    public Place Processed { get; set; } = Place.Unknown;
    public long Committed { get; set; } = -1;

    /// <summary>Somebody else has it.</summary>
    public bool Lost { get; set; }

    public void MarkGiven() => Processed = Given.Offset >= 0 ? Given : Processed;
}

/// <summary>Takes partitions over, and commits them.</summary>
internal sealed class GroupOffsets(Cluster cluster, string group)
{
    public Dictionary<Partition, OwnedPartition> Owned { get; } = [];

    public List<Partition> Where(Func<OwnedPartition, bool> condition) =>
        [.. Owned.Values.Where(condition).Select(each => each.Partition)];

    /// <summary>Fences former owners, and finds where to read from.</summary>
    public async Task<OwnedPartition> TakeOver(Ownership ownership, Position start)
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

        // The start is committed: else the next owner would begin at a later "latest".
        var place = found.Committed >= 0 || start == Position.Earliest
            ? new Place(found.Committed, found.LastEpoch)
            : new Place(await cluster.Offset(partition, start));
        return new(ownership) { Processed = place, Committed = found.Committed };
    }

    /// <summary>Commits what is processed, with one request for each leader.</summary>
    public Task Commit(Deadline? until = null) =>
        cluster.Retry(cluster.Coordinator(group), CommitOnce, until);

    private async Task<bool> CommitOnce()
    {
        var due = Owned.Values.Where(each => !each.Lost && each.Processed.Offset > each.Committed);
        await Task.WhenAll(due.GroupBy(Leader).Select(same => CommitAtLeader([.. same])));
        return true;
    }

    /// <summary>A partition whose leader is not known goes alone.</summary>
    private object Leader(OwnedPartition owned) =>
        cluster.Metadata.Known(owned.Partition.Topic) is { } topic
            && topic.Has(owned.Partition.Number)
            ? topic.Leaders[owned.Partition.Number].Node
            : owned;

    private async Task CommitAtLeader(List<OwnedPartition> due)
    {
        var request = new CommitOffsetRequest
        {
            Group = group,
            Seek = false,
            Items = due.ConvertAll(each => Item(each.Ownership, each.Processed)),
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
                    owned.Committed = Math.Max(owned.Committed, item.Offset);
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
            cluster.Metadata.Recover(owned.Partition, failure, Backoff.Retry());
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
}
