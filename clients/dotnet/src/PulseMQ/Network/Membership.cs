namespace PulseMQ.Network;

/// <summary>The right to read a partition.</summary>
internal sealed record Ownership(Partition Partition, Guid TopicId, long Epoch)
{
    public static IEnumerable<Ownership> Of(GroupAssignment assignment) =>
        from topic in assignment.Topics
        from each in topic.Partitions
        select new Ownership(new(topic.Name, (int)each.Partition), topic.TopicId, each.OwnerEpoch);
}

/// <summary>What a member may read; it calls Applied when it has given up all else.</summary>
internal sealed record Assignment(string MemberId, HashSet<Ownership> Partitions, Action Applied);

/// <summary>
/// Keeps a member in its group: joins, and sends heartbeats. A null assignment says that the member
/// was removed.
/// </summary>
internal sealed class Membership(
    Cluster cluster,
    JoinGroupRequest join,
    StartPositions starts,
    Action<Assignment?> assigned,
    MemberStatus status,
    Outages<string> outages)
{
    private const uint WaitMsMax = 5000;

    private readonly Signal changed = new(cluster.Loop);
    private (string MemberId, Task<JoinGroupResponse> Joined)? session;
    private bool left;

    private TimeSpan SessionTimeout => TimeSpan.FromMilliseconds(join.SessionTimeoutMs);

    /// <summary>Checks what both kinds of members join with.</summary>
    public static JoinGroupRequest Request(
        GroupKind kind, string group, string[] topics, string pattern, TimeSpan sessionTimeout)
    {
        if (topics.Length == 0 && pattern == "")
        {
            throw new ArgumentException($"A consumer in group '{group}' needs at least one topic or a pattern.");
        }

        Require.Within(
            sessionTimeout, TimeSpan.FromSeconds(0.5), TimeSpan.FromMinutes(30), "SessionTimeout");
        return new()
        {
            Group = group,
            Kind = kind,
            MemberId = "",
            InstanceId = "",
            ClientName = "",
            SessionTimeoutMs = (uint)sessionTimeout.TotalMilliseconds,
            RebalanceTimeoutMs = 60_000,
            Topics = topics,
            Pattern = pattern,
        };
    }

    public async Task Run()
    {
        cluster.Pool.FitKeepalive(Lane.Group, SessionTimeout);
        var backoff = Backoff.Reconnect();
        LeaveGroupRequest? former = null;
        while (!left)
        {
            try
            {
                var memberId = Guid.NewGuid().ToString();
                var joined = await Join(memberId);
                if (former is not null)
                {
                    // A coordinator that was down would reserve its partitions for another session.
                    Loop.Forget(cluster.CallCoordinator<LeaveGroupResponse>(join.Group, former.Write));
                }

                former = LeaveRequest(memberId, joined, returning: false);
                Loop.Forget(WarnOfMissingTopics());
                await Beat(memberId, joined, backoff);
            }
            catch (MqException) when (left)
            {
                return;
            }
            catch (MqException e)
            {
                assigned(null);
                if (e.Kind != ErrorKind.Timeout
                    && e.Code is not (Code.UnknownMember or Code.UnknownGroup))
                {
                    status.Fail(e);
                    return;
                }

                if (e.Kind != ErrorKind.Timeout)
                {
                    former = null;
                }

                cluster.Loop.Warn($"rejoining group {join.Group}", e);
                await Task.Delay(backoff.Next(e));
            }
        }
    }

    /// <summary>A static member that is returning keeps its partitions.</summary>
    public async Task Leave(bool returning, Deadline deadline)
    {
        left = true;
        if (session is not var (memberId, joined) || joined.IsFaulted)
        {
            return;
        }

        var limit = deadline.AtMost(cluster.Options.ConnectTimeout).AtLeast(Deadline.Grace);
        try
        {
            var request = LeaveRequest(memberId, await limit.Wait(joined), returning);
            await cluster.RetryCoordinator<LeaveGroupResponse>(join.Group, request.Write, limit);
        }
        catch (MqException e)
        {
            cluster.Loop.Warn($"cannot leave group {join.Group}", e);
        }
    }

    private LeaveGroupRequest LeaveRequest(string memberId, JoinGroupResponse joined, bool returning) =>
        new()
        {
            Group = join.Group,
            MemberId = memberId,
            InstanceId = join.InstanceId,
            MemberEpoch = joined.MemberEpoch,
            Returning = returning,
        };

    /// <summary>The broker waits for a topic to be created, but its name may be misspelled.</summary>
    private async Task WarnOfMissingTopics()
    {
        // Each check for a missing topic is a request. The broker logs those further down a list.
        const int CheckedTopicsMax = 100;
        foreach (var topic in join.Topics.Take(CheckedTopicsMax))
        {
            try
            {
                // Unlike METADATA, this request never creates the topic.
                var request = new DescribeTopicRequest { Name = topic, TopicId = Guid.Empty };
                await cluster.CallAny<DescribeTopicResponse>(request.Write);
            }
            catch (MqException e) when (e.Code == Code.UnknownTopic)
            {
                cluster.Loop.Warn(
                    $"topic '{topic}' does not exist; group '{join.Group}' is waiting for it");
            }
        }
    }

    /// <summary>
    /// Repeats under the same id: the broker may have heard what it did not answer.
    /// </summary>
    private async Task<JoinGroupResponse> Join(string memberId)
    {
        var request = join with { MemberId = memberId, ClientName = cluster.Options.Name };
        var backoff = Backoff.Reconnect();
        while (!left)
        {
            try
            {
                await starts.Survey(join);
                if (left)
                {
                    break;
                }

                var sessionEnd = Deadline.After(SessionTimeout);
                var joined = cluster.CallCoordinator<JoinGroupResponse>(join.Group, request.Write);
                session = (memberId, joined);
                var response = await joined;
                status.RenewSession(sessionEnd);
                outages.Ended(join.Group);
                return response;
            }
            catch (MqException e) when (KeepsTrying(e))
            {
                await Pause(e, backoff, Deadline.Never);
            }
        }

        throw MqException.Closed("member");
    }

    private async Task Beat(string memberId, JoinGroupResponse joined, Backoff backoff)
    {
        var interval = Math.Min(WaitMsMax, join.SessionTimeoutMs / 4);
        var expiry = Deadline.After(SessionTimeout);
        var (applied, announced, waitMs) = (-1L, -1L, interval);
        var assignment = joined.Assignment;
        while (!left)
        {
            if (assignment is { Version: var version } && version != announced)
            {
                announced = version;
                assigned(new(memberId, [.. Ownership.Of(assignment)], () => Apply(version)));
            }

            // While an assignment is not applied the broker answers at once, so it is waited here.
            await changed.Until(
                () => applied == announced, Deadline.After(TimeSpan.FromMilliseconds(waitMs)));
            if (left)
            {
                return;
            }

            var request = new HeartbeatRequest
            {
                Group = join.Group,
                MemberId = memberId,
                InstanceId = join.InstanceId,
                MemberEpoch = joined.MemberEpoch,
                Applied = applied,
                WaitMs = waitMs,
            };
            try
            {
                // Counted from the request, since a response may have waited out a suspension.
                var sessionEnd = Deadline.After(SessionTimeout);
                var beat =
                    cluster.CallCoordinator<HeartbeatResponse>(join.Group, request.Write, waitMs);
                assignment = (await expiry.Wait(beat)).Assignment;
                (expiry, waitMs) = (Deadline.After(SessionTimeout), interval);
                status.RenewSession(sessionEnd);
                outages.Ended(join.Group);
                backoff.Reset();
            }
            catch (MqException e) when (KeepsTrying(e))
            {
                waitMs = 0;
                await Pause(e, backoff, expiry);
            }
        }

        void Apply(long version)
        {
            applied = version;
            changed.Pulse();
        }
    }

    /// <summary>
    /// An error from the first join ends the member, so that a mistake is noticed at startup. A hosted
    /// worker makes that exception only for its credentials.
    /// </summary>
    private bool KeepsTrying(MqException failure)
    {
        var mayWait = status.HasJoined || (status.InBackground && failure.Code != Code.Unauthenticated);
        return !left && (cluster.Retries(failure) || (status.Survives(failure) && mayWait));
    }

    private async Task Pause(MqException failure, Backoff backoff, Deadline expiry)
    {
        if (cluster.Retries(failure))
        {
            outages.Retrying(join.Group, failure, backoff);
        }
        else if (outages.Stopped(join.Group, failure))
        {
            status.Report(new($"still trying to reach group {join.Group}", failure));
        }

        var pause = cluster.Metadata.Recover(cluster.Coordinator(join.Group), failure, backoff);
        await expiry.Sleep(pause);
        if (expiry.Passed)
        {
            throw new MqException(ErrorKind.Timeout, "the group session expired", failure);
        }
    }
}
