using System.Text;

namespace PulseMQ.Conformance;

/// <summary>What waits for a topic.</summary>
internal static class ScheduleVerbs
{
    public static async Task<string> Perform(Admin admin, Request r)
    {
        switch (r.Verb)
        {
            case "cancel_by_key":
                await admin.CancelByKeyAsync(r.Topic, r.List("values").Select(Bytes));
                return "";
            case "cancel_by_id":
                await admin.CancelByIdAsync(r.Topic, r.List("values"));
                return "";
            case "set_schedule":
                return "minute=" + (await Set(admin, r)).Minute;
            case "delete_schedule":
                return "existed=" + Lower(await admin.DeleteScheduleAsync(r.Topic, r["name"]!));
            case "scheduled":
                return await Describe(admin, r.Topic, r.Count("limit") ?? 0);
            default:
                throw new NotSupportedException(r.Verb);
        }
    }

    private static byte[] Bytes(string? text) => Encoding.UTF8.GetBytes(text ?? "");

    private static string Lower(object value) => $"{value}".ToLowerInvariant();

    private static Task<DateTimeOffset> Set(Admin admin, Request r)
    {
        var catchUp = Enum.Parse<Protocol.CatchUp>(r["catch_up"] ?? "latest", ignoreCase: true);
        var record = new ProducerRecord(r.Topic, Bytes(r["value"]))
        {
            Key = Bytes(r["key"]),
            Partition = r.Count("partition"),
            Priority = r.Count("priority") ?? 0,
        };
        return admin.SetScheduleAsync(
            new(r["name"]!, r["cron"]!.Replace('_', ' '), r["time_zone"] ?? "", catchUp), record);
    }

    private static async Task<string> Describe(Admin admin, string topic, int limit)
    {
        List<Scheduled> pages = [await admin.DescribeScheduledAsync(topic, limit)];
        while (pages[^1].Cursor is { } cursor)
        {
            pages.Add(await admin.DescribeScheduledAsync(topic, limit, cursor));
        }

        var values = pages.SelectMany(p => p.Records).Select(r => Encoding.UTF8.GetString(r.Value));
        var schedules = pages[0].Schedules.Select(each => each.Schedule)
            .Select(s => $"{s.Name}:{s.TimeZone}:{Lower(s.CatchUp)}");
        return $"waiting={pages[0].Waiting} values={string.Join(',', values)}"
            + $" schedules={string.Join(',', schedules)}";
    }
}
