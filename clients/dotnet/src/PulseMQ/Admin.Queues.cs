namespace PulseMQ;

public sealed partial class Admin
{
    private const string DeadLetterTopic = "dead.letter.topic";
    private const string Jitter = "queue.backoff.jitter.percent";

    /// <inheritdoc/>
    public Task CreateQueueAsync(
        NewTopic topic, string? group = null, CancellationToken cancel = default)
    {
        group ??= topic.Name;
        return cluster.Loop.Run(async () =>
        {
            await Tolerate(Code.UnknownGroup, RequireQueueGroup(group, cancel));

            // Look first, so that an existing queue needs no permission to create topics.
            if (!await Tolerate(Code.UnknownTopic, DescribeTopicAsync(topic.Name, cancel)))
            {
                await Tolerate(Code.TopicExists, CreateQueueTopics(topic, cancel));
            }

            await StartQueueGroup(group, topic.Name, cancel);
        }, cancel);
    }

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

    private async Task CreateQueueTopics(NewTopic topic, CancellationToken cancel)
    {
        topic = topic with { Settings = new(topic.Settings) };
        topic.Settings.TryAdd("queue.max.deliveries", "10");
        topic.Settings.TryAdd("queue.backoff.ms", "1s,10s,1m,5m,15m,1h");
        topic.Settings.Remove(DeadLetterTopic, out var dead);
        dead ??= $"{topic.Name}.dead";
        if (dead == topic.Name)
        {
            throw new ArgumentException($"Topic '{dead}' cannot be its own dead-letter topic.");
        }

        // Validate first, so that a wrong setting leaves no dead-letter topic behind.
        await CreateTopic(topic, validateOnly: true, cancel);
        if (topic.Settings.TryAdd(Jitter, "20")
            && !await Tolerate(Code.InvalidConfig, CreateTopic(topic, validateOnly: true, cancel)))
        {
            // The cluster's feature level is too low.
            topic.Settings.Remove(Jitter);
        }

        if (dead != "")
        {
            var letters = new NewTopic(dead, 1, topic.Replicas);
            letters.Settings["retention.ms"] = "30d";
            await Tolerate(Code.TopicExists, CreateTopicAsync(letters, cancel));
            topic.Settings[DeadLetterTopic] = dead;
        }

        await CreateTopicAsync(topic, cancel);
    }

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
                member.Inbox.ThrowFailure();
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
            return (await DescribeQueueAsync(group, cancel)).Count(q => q.Partition.Topic == topic);
        }
        catch (MqException e) when (e.Retriable || e.Code == Code.UnknownGroup)
        {
            return 0;
        }
    }
}
