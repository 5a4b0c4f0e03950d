using System.Text;

namespace PulseMQ;

public sealed partial class Admin
{
    /// <inheritdoc/>
    public Task CancelByKeyAsync(
        string topic, IEnumerable<byte[]> keys, CancellationToken cancel = default) =>
        Cancel(topic, false, keys, cancel);

    /// <inheritdoc/>
    public Task CancelByIdAsync(
        string topic, IEnumerable<string> ids, CancellationToken cancel = default) =>
        Cancel(topic, true, ids.Select(id => Encoding.UTF8.GetBytes(id)), cancel);

    /// <inheritdoc/>
    public async Task<Scheduled> DescribeScheduledAsync(
        string topic, int limit = 100, byte[]? cursor = null, CancellationToken cancel = default)
    {
        var most = (uint)Require.Within(limit, 0, int.MaxValue, nameof(limit));
        if (!await HasScheduleTopic(topic, cancel).ConfigureAwait(false))
        {
            return new(0, [], null, []);
        }

        var page = await AtScheduler<DescribeScheduledResponse>(topic, Request, cancel)
            .ConfigureAwait(false);
        var schedules = page.Schedules.Select(
            s => (new Schedule(s.Name, s.Cron, s.TimeZone, s.CatchUp), Decode(s.Message)));
        var next = page.Cursor.IsEmpty ? null : page.Cursor.ToArray();
        return new((long)page.Waiting, [.. page.Messages.Select(Decode)], next, [.. schedules]);

        Action<Writer> Request(Guid id) => new DescribeScheduledRequest
        {
            TopicId = id,
            MessagesMax = most,
            Cursor = cursor,
        }.Write;
    }

    /// <inheritdoc/>
    public async Task<DateTimeOffset> SetScheduleAsync(
        Schedule schedule, ProducerRecord record, CancellationToken cancel = default)
    {
        var answer = await AlterSchedule(false, schedule, record, cancel).ConfigureAwait(false);
        return DateTimeOffset.FromUnixTimeMilliseconds(answer.NextDueMs);
    }

    /// <inheritdoc/>
    public async Task<bool> DeleteScheduleAsync(
        string topic, string name, CancellationToken cancel = default) =>
        await HasScheduleTopic(topic, cancel).ConfigureAwait(false)
        && (await AlterSchedule(true, new(name, ""), new(topic, null), cancel)
            .ConfigureAwait(false)).Existed;

    private static WaitingRecord Decode(ScheduledMessage m)
    {
        var headers = m.Headers.Select(
            h => new Header(Encoding.UTF8.GetString(h.Key.Span), h.Value.ToArray()));
        return new(
            DateTimeOffset.FromUnixTimeMilliseconds(m.DueMs),
            m.Partition < 0 ? null : m.Partition,
            m.Key.IsEmpty ? null : m.Key.ToArray(),
            m.Value.ToArray(),
            [.. headers]);
    }

    private Task Cancel(
        string topic, bool byId, IEnumerable<byte[]> values, CancellationToken cancel)
    {
        var matches = values.Select(v => new ScheduledMatch { ById = byId, Value = v }).ToList();
        return matches.Count == 0
            ? Task.CompletedTask
            : AtScheduler<CancelScheduledResponse>(topic, Request, cancel);

        Action<Writer> Request(Guid id) => new CancelScheduledRequest
        {
            TopicId = id,
            Matches = matches,
            TimeoutMs = TimeoutMs,
        }.Write;
    }

    private Task<AlterScheduleResponse> AlterSchedule(
        bool remove, Schedule times, ProducerRecord record, CancellationToken cancel)
    {
        var headers = SentHeaders.Of(record).Select(
            h => new ScheduledHeader { Key = Encoding.UTF8.GetBytes(h.Name), Value = h.Value });
        var schedule = new RecurringSchedule
        {
            Name = times.Name,
            Cron = times.Cron,
            TimeZone = times.TimeZone,
            CatchUp = times.CatchUp,
            Message = new()
            {
                DueMs = 0,
                Partition = record.Partition ?? -1,
                Key = record.Key,
                Value = record.Value,
                Headers = [.. headers],
            },
        };
        return AtScheduler<AlterScheduleResponse>(record.Topic, Request, cancel);

        Action<Writer> Request(Guid id) => new AlterScheduleRequest
        {
            TopicId = id,
            Remove = remove,
            Schedule = schedule,
            TimeoutMs = TimeoutMs,
        }.Write;
    }

    /// <summary>METADATA would make it.</summary>
    private async Task<bool> HasScheduleTopic(string topic, CancellationToken cancel)
    {
        try
        {
            await DescribeTopicAsync(Cluster.SchedulePrefix + topic, cancel).ConfigureAwait(false);
            return true;
        }
        catch (MqException e) when (e.Code is Code.UnknownTopic or Code.InvalidName)
        {
            await GetPartitionsAsync(topic, cancel).ConfigureAwait(false);
            return false;
        }
    }

    private Task<T> AtScheduler<T>(
        string topic, Func<Guid, Action<Writer>> request, CancellationToken cancel)
        where T : IMessage<T>
    {
        var place = new Partition(Cluster.SchedulePrefix + topic, 0);
        return AtLeader(place, async () =>
        {
            var found = await cluster.Metadata.Refresh(place.Topic);
            return await cluster.CallLeader<T>(place, Lane.Produce, request(found.Id));
        }, cancel);
    }
}
