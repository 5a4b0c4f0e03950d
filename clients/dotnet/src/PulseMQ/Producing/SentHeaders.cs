using System.Globalization;
using System.Text;

namespace PulseMQ.Producing;

/// <summary>
/// "Reserved headers" and "Attributes of messages" in docs/protocol/behaviour.md.
/// </summary>
internal static class SentHeaders
{
    private static readonly TimeSpan SpanMax = TimeSpan.FromMilliseconds(9_000_000_000_000);

    private static readonly string[] LeftOut =
    [
        "mq-topic", "mq-partition", "mq-offset", "mq-timestamp", "mq-group", "mq-attempts",
        "mq-reason", "mq-hops", "mq-schedule", "mq-expires-at", "mq-priority",
    ];

    public static Header[] Of(ProducerRecord record)
    {
        if (record is { Headers.Count: 0, HasAttributes: false })
        {
            return [];
        }

        Header[] own = [.. record.Headers.Where(h => !LeftOut.Contains(h.Name))];
        var reserved = Array.Find(own, h => h.Name.StartsWith("mq-", StringComparison.Ordinal));
        if (reserved.Name is { } name)
        {
            throw new ArgumentException(name switch
            {
                "mq-id" => "The header mq-id is reserved: remove it, and set Id to deduplicate the message.",
                "mq-delay" or "mq-deliver-at" => $"The header {name} is reserved: set Delay or DeliverAt instead.",
                _ => $"The header {name} uses the reserved prefix mq-: choose another name.",
            });
        }

        return record.HasAttributes ? [.. own, .. Attributes(record)] : own;
    }

    /// <summary>
    /// Returns a warning about a dropped header whose attribute is not set either.
    /// </summary>
    public static string? Warning(ProducerRecord record)
    {
        for (var i = 0; i < record.Headers.Count; i++)
        {
            var property = record.Headers[i].Name switch
            {
                "mq-expires-at" when record.ExpiresAt is null && record.Ttl == default =>
                    "Ttl or ExpiresAt",
                "mq-priority" when record.Priority == 0 => "Priority",
                _ => null,
            };
            if (property is not null)
            {
                return $"the header {record.Headers[i].Name} is not sent: set {property} instead";
            }
        }

        return null;
    }

    private static List<Header> Attributes(ProducerRecord r)
    {
        var (at, delay) = (Millis(r.DeliverAt, "DeliverAt"), Millis(r.Delay, "Delay"));
        var (end, ttl) = (Millis(r.ExpiresAt, "ExpiresAt"), Millis(r.Ttl, "Ttl"));
        if ((at > 0 && delay > 0) || (end > 0 && ttl > 0))
        {
            throw new ArgumentException("Set at most one of DeliverAt and Delay, and at most one of ExpiresAt and Ttl.");
        }

        var due = at > 0 ? at : DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() + delay;
        var id = Encoding.UTF8.GetBytes(r.Id ?? "");
        List<Header> headers =
            Require.Within(id.Length, 0, 255, "bytes of Id") > 0 ? [new("mq-id", id)] : [];
        Add("mq-deliver-at", at);
        Add("mq-delay", delay);
        Add("mq-expires-at", ttl > 0 ? due + ttl : end);
        Add("mq-priority", Require.Within(r.Priority, 0, 3, "Priority"));
        if (r is { IsScheduled: true, Partition: { } partition })
        {
            Add("mq-deliver-partition", partition, always: true);
        }

        return r.ReplayGroup is { } group ? [.. headers, Header.Of("mq-group", group)] : headers;

        void Add(string name, long number, bool always = false)
        {
            if (number != 0 || always)
            {
                headers.Add(Header.Of(name, number.ToString(CultureInfo.InvariantCulture)));
            }
        }
    }

    /// <summary>Rounds up, so that nothing comes early.</summary>
    private static long Millis(TimeSpan span, string name) =>
        (Require.Within(span, default, SpanMax, name).Ticks + TimeSpan.TicksPerMillisecond - 1)
        / TimeSpan.TicksPerMillisecond;

    private static long Millis(DateTimeOffset? time, string name) =>
        time - DateTimeOffset.UnixEpoch is { } since
            ? Millis(new TimeSpan(Math.Max(since.Ticks, 1)), name)
            : 0;
}
