namespace PulseMQ.Conformance;

/// <summary>Connecting and administration.</summary>
internal sealed class ClientVerbs(MqClient client)
{
    private readonly Admin admin = client.Admin;
    private long memoryMark;

    public static Task<MqClient> Connect(Request r)
    {
        var tls = new TlsOptions
        {
            CaFile = r["ca"],
            CertificateFile = r["cert"],
            KeyFile = r["cert_key"],
        };
        var user = r["user"] is { } name ? Credentials.User(name, r["secret"]!) : null;
        var token = r["token"] is { } text ? Credentials.Token(_ => Task.FromResult(text)) : null;
        var options = new ClientOptions
        {
            ConnectTimeout = r.Time("timeout") ?? new ClientOptions().ConnectTimeout,
            RequestTimeout = r.Time("request_timeout") ?? new ClientOptions().RequestTimeout,
            Tls = tls.CaFile is null ? null : tls,
            Credentials = user ?? token,
        };
        options = r.Time("keepalive") is { } keepalive ? options with { Keepalive = keepalive } : options;
        return MqClient.ConnectAsync(r["brokers"]!, options);
    }

    public Task Perform(Request r)
    {
        var settings = r.Pairs("config").ToDictionary(pair => pair[0], pair => pair[1]);
        var partitions = r.Count("partitions");
        var allowLoss = r["allow_data_loss"] == "true";
        return r.Verb switch
        {
            "close" when r["timeout"] is null => client.DisposeAsync().AsTask(),
            "close" => client.CloseAsync(r.Timeout),
            "create_topic" =>
                admin.CreateTopicAsync(new(r.Topic, partitions ?? 0) { Settings = settings }),
            "create_queue" when r["update"] == "true" => admin.CreateOrUpdateQueueAsync(
                new(r.Topic, partitions ?? 0) { Settings = settings }, r.Group),
            "create_queue" => admin.CreateQueueAsync(
                new(r.Topic, partitions ?? 0) { Settings = settings }, r.Group),
            "mark_memory" => Task.FromResult(memoryMark = GC.GetTotalMemory(true)),
            "retained_memory" => Task.FromResult($"bytes={GC.GetTotalMemory(true) - memoryMark}"),
            "request" => SendRequest(r),
            "alter_topic" => admin.AlterTopicAsync(r.Topic, allowLoss, settings!, partitions),
            "delete_topic" => admin.DeleteTopicAsync(r.Topic),
            "delete_records" => admin.DeleteRecordsAsync(r.Partition, r.Number("before") ?? 0),
            "seek_group" => admin.SeekGroupAsync(r.Group, r.Partition, r.Offset),
            "delete_group" => admin.DeleteGroupAsync(r.Group),
            "pause_queue" => admin.PauseQueueAsync(r.Group),
            "resume_queue" => admin.ResumeQueueAsync(r.Group),
            "alter_queue" => admin.AlterQueueAsync(
                r.Group,
                allowLoss,
                settings.ToDictionary(s => s.Key, s => s.Value == "" ? null : s.Value)),
            _ => Ask(r),
        };
    }

    private async Task<string> SendRequest(Request r)
    {
        await using var requester = await client.CreateRequesterAsync(r["reply_to"]!);
        try
        {
            return "value=" + await requester.RequestAsync<string>(r.Topic, r["value"], r.Timeout);
        }
        catch (ReplyException e)
        {
            return e.Message.Contains("refused") ? "refused=true" : "refused=false";
        }
    }

    private async Task<string> Ask(Request r)
    {
        switch (r.Verb)
        {
            case "topics":
                return "names=" + string.Join(',', await admin.ListTopicsAsync());
            case "groups":
                return "names=" + string.Join(',', await admin.ListGroupsAsync());
            case "describe_group":
                return "members=" + (await admin.DescribeGroupAsync(r.Group)).Members.Count;
            case "describe_topic":
                var topic = await admin.DescribeTopicAsync(r.Topic);
                return $"partitions={topic.Partitions} setting=" + topic.Settings[r["setting"]!];
            case "offsets":
                var partitions = await admin.GetPartitionsAsync(r.Topic);
                var offsets = partitions.Select(each => admin.GetOffsetAsync(each, r.Place("at")!));
                return "offsets=" + string.Join(',', await Task.WhenAll(offsets));
            case "group_offsets":
                var committed = await admin.GetGroupOffsetsAsync(r.Group);
                return "offsets=" + string.Join(',', committed.Select(each => each.Committed));
            case "describe_queue":
                var all = await admin.DescribeQueueAsync(r.Group);
                return $"available={all.Sum(q => q.Available)} leased={all.Sum(q => q.Leased)}"
                    + $" hold={all.Sum(q => (int)q.Hold)}";
            case "queue_config":
                return "setting=" + (await admin.GetQueueConfigAsync(r.Group))[r["setting"]!];
            default:
                return await ScheduleVerbs.Perform(admin, r);
        }
    }
}
