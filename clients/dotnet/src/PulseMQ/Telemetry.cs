using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace PulseMQ;

/// <summary>
/// Activities and counters of the source and meter "PulseMQ", under OpenTelemetry's names for
/// messaging.
/// </summary>
internal static class Telemetry
{
    private static readonly ActivitySource Source = new("PulseMQ");
    private static readonly Meter Meter = new("PulseMQ");
    private static readonly Counter<long> Sent =
        Meter.CreateCounter<long>("messaging.client.sent.messages");
    private static readonly Counter<long> Consumed =
        Meter.CreateCounter<long>("messaging.client.consumed.messages");

    /// <summary>Puts the trace into the record; the activity ends with its result.</summary>
    public static Activity? Sending(ref ProducerRecord record)
    {
        if (Sent.Enabled)
        {
            Sent.Add(1, Tags("send", record.Topic, null));
        }

        var caller = Activity.Current;
        var activity = Source.HasListeners()
            ? Start("send", ActivityKind.Producer, default, record.Topic, null)
            : null;
        if (activity is not null)
        {
            Activity.Current = caller;
        }

        if ((activity ?? caller) is { IdFormat: ActivityIdFormat.W3C, Id: { } id } trace)
        {
            var headers = record.Headers.Where(h => h.Name is not ("traceparent" or "tracestate"))
                .Append(Header.Of("traceparent", id))
                .ToList();
            if (trace.TraceStateString is { } state)
            {
                headers.Add(Header.Of("tracestate", state));
            }

            record = record with { Headers = headers };
        }

        return activity;
    }

    public static void Received(Cluster cluster, ConsumerRecord record, string? group)
    {
        try
        {
            if (Consumed.Enabled)
            {
                Consumed.Add(1, Tags("receive", record.Partition.Topic, group));
            }

            cluster.Options.OnReceive?.Invoke(record);
        }
        catch (Exception e)
        {
            // The message already counts as returned, so it must reach the application.
            cluster.Loop.Warn($"a receive hook failed for {record}", e);
        }
    }

    public static Task Process<T>(
        ConsumerRecord record, string group, Func<T, CancellationToken, Task> handler, T message, CancellationToken cancel) =>
        Source.HasListeners() ? Trace(record, group, handler, message, cancel) : handler(message, cancel);

    private static async Task Trace<T>(
        ConsumerRecord record, string group, Func<T, CancellationToken, Task> handler, T message, CancellationToken cancel)
    {
        using var activity = Start("process", ActivityKind.Consumer, record.TraceContext, record.Partition.Topic, group);
        try
        {
            await handler(message, cancel).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            Fail(activity, e);
            throw;
        }
    }

    public static void Fail(Activity? activity, Exception failure) =>
        activity?.SetStatus(ActivityStatusCode.Error).SetTag("error.type", failure.GetType().Name);

    private static Activity? Start(
        string operation, ActivityKind kind, ActivityContext parent, string topic, string? group) =>
        Source.StartActivity($"{operation} {topic}", kind, parent, Tags(operation, topic, group));

    private static TagList Tags(string operation, string topic, string? group) => new()
    {
        { "messaging.system", "pulsemq" },
        { "messaging.operation.name", operation },
        { "messaging.operation.type", operation },
        { "messaging.destination.name", topic },
        { "messaging.consumer.group.name", group },
    };
}
