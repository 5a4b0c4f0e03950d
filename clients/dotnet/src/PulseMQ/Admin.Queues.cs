using System.Globalization;
using System.Text.RegularExpressions;

namespace PulseMQ;

public sealed partial class Admin
{
    private const string DeadLetterTopic = "dead.letter.topic";
    private const string QueueGroups = "queue.groups";

    // Defaults that a cluster rejects if its feature level is too low.
    private static readonly (string Key, string Value)[] NewerDefaults =
        [("queue.backoff.jitter.percent", "20"), ("retention.unfinished", "reject-producers")];

    /// <inheritdoc/>
    public Task CreateQueueAsync(
        NewTopic topic, string? group = null, CancellationToken cancel = default) =>
        DeclareQueue(topic, group, update: false, cancel);

    /// <inheritdoc/>
    public Task CreateOrUpdateQueueAsync(
        NewTopic topic, string? group = null, CancellationToken cancel = default) =>
        DeclareQueue(topic, group, update: true, cancel);

    private Task DeclareQueue(NewTopic topic, string? group, bool update, CancellationToken cancel)
    {
        group ??= topic.Name;
        return cluster.Loop.Run(async () =>
        {
            await Tolerate(Code.UnknownGroup, RequireQueueGroup(group, cancel));

            // Look first, so that an existing queue needs no permission to create topics.
            if (await Tolerate(Code.UnknownTopic, DescribeTopicAsync(topic.Name, cancel))
                || !await Tolerate(Code.TopicExists, CreateQueueTopics(topic, group, cancel)))
            {
                await CompleteTopic(topic, update, cancel);
            }

            if (!topic.Settings.ContainsKey(QueueGroups))
            {
                await ListGroup(group, topic.Name, cancel);
            }

            await StartQueueGroup(group, topic.Name, cancel);
        }, cancel);
    }

    /// <summary>Adds a group that has not started yet to the topic's queue.groups.</summary>
    private async Task ListGroup(string group, string topic, CancellationToken cancel)
    {
        if (await ListWithGroup() is null || await CountStarted(group, topic, cancel) > 0)
        {
            return;
        }

        while (true)
        {
            // The epoch makes the change fail if another client has changed the list in between.
            var metadata = await Ask(node => cluster.Metadata.Ask(Metadata.Request([]), node), cancel);
            if (await ListWithGroup() is not { } list)
            {
                return;
            }

            var request = new AlterTopicRequest
            {
                Name = topic,
                TopicId = Guid.Empty,
                Set = [Config(QueueGroups, list)],
                Unset = [],
                ValidateOnly = false,
                TimeoutMs = TimeoutMs,
                MetadataEpoch = metadata.MetadataEpoch,
            };
            var change = Change<AlterTopicResponse>(topic, request.Write, cancel);
            if (await Tolerate(Code.StaleEpoch, change))
            {
                return;
            }
        }

        // Returns null if the group may start without a change.
        async Task<string?> ListWithGroup()
        {
            var settings = (await DescribeTopicAsync(topic, cancel)).Settings;
            var current = settings.GetValueOrDefault(QueueGroups, "");
            var mayStart = current == "" || settings.GetValueOrDefault("mirror", "") == "true"
                || current.Split(',').Any(name => name.Trim() == group);
            return mayStart ? null : $"{current},{group}";
        }
    }

    /// <summary>
    /// Gives an existing topic a dead-letter topic if it has none, and applies an update's settings.
    /// Any other difference fails the call before it changes anything.
    /// </summary>
    private async Task CompleteTopic(NewTopic wanted, bool update, CancellationToken cancel)
    {
        var dead = DeadLetterTopicOf(wanted);
        var topic = await DescribeTopicAsync(wanted.Name, cancel);
        var lacksDead = Current(DeadLetterTopic) == "";
        var changed = wanted.Settings
            .Where(s => !(lacksDead && s.Key == DeadLetterTopic))
            .Where(s => Normalize(s.Key, s.Value) != Normalize(s.Key, Current(s.Key)))
            .ToDictionary(s => s.Key, s => (string?)s.Value);
        var differences = changed.Where(_ => !update)
            .Select(s => $"{s.Key} is '{Current(s.Key)}', not '{s.Value}'").ToList();
        var hint = differences.Count > 0 ? "; to change settings, use CreateOrUpdateQueueAsync" : "";
        Count("partition count", topic.Partitions, wanted.Partitions);
        Count("replication factor", topic.Replicas, wanted.Replicas);
        if (differences.Count > 0)
        {
            throw new MqException(
                Code.TopicExists,
                $"topic '{topic.Name}' already exists and differs: {string.Join("; ", differences)}{hint}");
        }

        // A mirror gets its dead-letter topic from its source.
        var setsDead =
            dead != "" && (lacksDead ? Current("mirror") != "true" : changed.Remove(DeadLetterTopic));

        // The other settings go first, so that a wrong one leaves no dead-letter topic behind.
        if (changed.Count > 0)
        {
            await AlterTopicAsync(topic.Name, changed, null, cancel);
        }

        if (setsDead)
        {
            // Look first, so that an existing one needs no permission to create topics.
            if (!await Tolerate(Code.UnknownTopic, DescribeTopicAsync(dead, cancel)))
            {
                await CreateDeadLetterTopic(dead, (ushort)topic.Replicas, cancel);
            }

            await AlterTopicAsync(
                topic.Name, new Dictionary<string, string?> { [DeadLetterTopic] = dead }, null, cancel);
        }

        string Current(string key) => topic.Settings.GetValueOrDefault(key, "");

        void Count(string what, int current, int count) => differences.AddRange(
            count == 0 || count == current ? [] : [$"the {what} is {current}, not {count}"]);
    }

    /// <summary>Returns the dead-letter topic that a caller wants, or an empty string for none.</summary>
    private static string DeadLetterTopicOf(NewTopic topic)
    {
        var dead = topic.Settings.GetValueOrDefault(DeadLetterTopic, $"{topic.Name}.dead");
        return dead != topic.Name
            ? dead
            : throw new ArgumentException($"Topic '{dead}' cannot be its own dead-letter topic.");
    }

    /// <summary>
    /// Converts durations and sizes to numbers, and drops repeated last steps. The broker reports
    /// 60000 as 1m, and 1s,5s,5s as 1s,5s.
    /// </summary>
    private static string Normalize(string key, string value)
    {
        var size = key.EndsWith(".bytes", StringComparison.Ordinal);
        if (!size && !key.EndsWith(".ms", StringComparison.Ordinal))
        {
            return value.Trim();
        }

        var steps = value.ToLowerInvariant().Split(',')
            .Select(item => $"{Quantity().Replace(item, "").Trim()}{Quantity().Matches(item).Sum(Amount)}")
            .ToList();
        while (steps is [.., var previous, var last] && previous == last)
        {
            steps.RemoveAt(steps.Count - 1);
        }

        return string.Join(',', steps);

        double Amount(Match m)
        {
            var number = double.Parse(m.Groups[1].Value, CultureInfo.InvariantCulture);
            var unit = m.Groups[2].Value.TrimEnd('i', 'b');
            return number * (size ? Bytes(unit) : Nanoseconds(unit));
        }
    }

    private static double Bytes(string unit) => unit switch
    {
        "" => 1,
        [var prefix] when "kmgt".IndexOf(prefix) is >= 0 and var n => Math.Pow(1024, n + 1),
        _ => double.NaN,
    };

    private static double Nanoseconds(string unit) => unit switch
    {
        "ns" => 1,
        "us" => 1e3,
        "" or "ms" => 1e6,
        "s" => 1e9,
        "m" => 60e9,
        "h" => 3600e9,
        "d" => 86_400e9,
        _ => double.NaN,
    };

    [GeneratedRegex("([0-9]+) *([a-z]*)")]
    private static partial Regex Quantity();

    /// <summary>Returns false if the step failed with this code.</summary>
    private static async Task<bool> Tolerate(Code code, Task step)
    {
        try
        {
            await step;
            return true;
        }
        catch (MqException e) when (e.Code == code)
        {
            return false;
        }
    }

    private async Task RequireQueueGroup(string group, CancellationToken cancel)
    {
        if ((await DescribeGroupAsync(group, cancel)).Kind != GroupKind.Queue)
        {
            throw new MqException(
                Code.GroupKindMismatch,
                $"group '{group}' is a consumer group: choose another name for the queue group");
        }
    }

    private async Task CreateQueueTopics(NewTopic topic, string group, CancellationToken cancel)
    {
        topic = topic with { Settings = new(topic.Settings) };
        topic.Settings.TryAdd("queue.max.deliveries", "10");
        topic.Settings.TryAdd("queue.backoff.ms", "1s,10s,1m,5m,15m,1h");
        var dead = DeadLetterTopicOf(topic);
        topic.Settings.Remove(DeadLetterTopic);

        // Validate first, so that a wrong setting leaves no dead-letter topic behind.
        await CreateTopic(topic, validateOnly: true, cancel);
        foreach (var (key, value) in NewerDefaults.Append((QueueGroups, group)))
        {
            if (topic.Settings.TryAdd(key, value)
                && !await Tolerate(Code.InvalidConfig, CreateTopic(topic, validateOnly: true, cancel)))
            {
                topic.Settings.Remove(key);
            }
        }

        if (dead != "")
        {
            await CreateDeadLetterTopic(dead, topic.Replicas, cancel);
            topic.Settings[DeadLetterTopic] = dead;
        }

        await CreateTopicAsync(topic, cancel);
    }

    private Task<bool> CreateDeadLetterTopic(string name, ushort replicas, CancellationToken cancel) =>
        Tolerate(
            Code.TopicExists,
            CreateTopicAsync(new(name, 1, replicas) { Settings = { ["retention.ms"] = "30d" } }, cancel));

    /// <summary>Joins the group without leasing a job, until every partition knows it.</summary>
    private async Task StartQueueGroup(string group, string topic, CancellationToken cancel)
    {
        var partitions = (await GetPartitionsAsync(topic, cancel)).Length;
        var deadline = Deadline.After(cluster.Options.RequestTimeout);
        var idle = new QueueOptions { Concurrency = 0 };
        var join = Membership.Request(GroupKind.Queue, group, [topic], "", idle.SessionTimeout);
        var member = new QueueMember(cluster, join, idle);
        try
        {
            while (await CountStarted(group, topic, cancel) < partitions)
            {
                member.Inbox.Status.ThrowPending();
                if (deadline.Passed)
                {
                    throw new MqException(
                        ErrorKind.Timeout,
                        $"timed out starting queue group '{group}': repeat the call");
                }

                await Task.Delay(20, cancel);
            }
        }
        finally
        {
            await member.Close(deadline, false);
        }
    }

    private async Task<int> CountStarted(string group, string topic, CancellationToken cancel)
    {
        try
        {
            var started = await DescribeQueue(group, complete: false, cancel);
            return started.Count(q => q.Partition.Topic == topic);
        }
        catch (MqException e) when (e.Retriable || e.Code == Code.UnknownGroup)
        {
            return 0;
        }
    }
}
