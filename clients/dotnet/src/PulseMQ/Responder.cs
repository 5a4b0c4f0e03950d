using System.Globalization;

namespace PulseMQ;

/// <summary>Replies to requests: "Request and reply" in docs/protocol/behaviour.md.</summary>
internal sealed class Responder(Producer producer, string[] replyTopics)
{
    public const string ReplyTo = "reply-to";
    public const string ReplyPartition = "reply-partition";
    public const string CorrelationId = "correlation-id";
    public const string Error = "reply-error";

    private const int ErrorCharsMax = 1024;
    private const long ExpiresAtMax = 9_000_000_000_000;

    public async Task Handle(
        QueueMessage job, Func<CancellationToken, Task<byte[]?>> respond, CancellationToken stop)
    {
        ProducerRecord reply;
        try
        {
            reply = EmptyReply(job.Record);
        }
        catch (FormatException e)
        {
            _ = job.RejectAsync(e.Message);
            return;
        }

        using var work = CancellationTokenSource.CreateLinkedTokenSource(stop);
        if (reply.ExpiresAt - DateTimeOffset.UtcNow is { } left)
        {
            if (left <= TimeSpan.Zero)
            {
                return;
            }

            work.CancelAfter(Deadline.After(left).Timeout);
        }

        try
        {
            reply = reply with { Value = await respond(work.Token).ConfigureAwait(false) };
        }
        catch (OperationCanceledException) when (work.IsCancellationRequested)
        {
            // After a shutdown, another worker replies. After the deadline, nobody is waiting.
            stop.ThrowIfCancellationRequested();
            return;
        }
        catch (Exception e)
        {
            reply = Failed(reply, e.Message);
        }

        try
        {
            await (job.Outcome is null ? Send(reply) : Task.CompletedTask).ConfigureAwait(false);
        }
        catch (MqException e) when (e.Code is Code.BatchTooLarge or Code.InvalidPartition)
        {
            _ = job.RejectAsync(e.Message);
        }
    }

    private static ProducerRecord Failed(ProducerRecord reply, string text) => reply with
    {
        Value = null,
        Headers =
            [reply.Headers[0], Header.Of(Error, text[..Math.Min(text.Length, ErrorCharsMax)])],
    };

    private static long? Number(ConsumerRecord request, string name, long max) =>
        request.Header(name) switch
        {
            null => null,
            var text when long.TryParse(
                text, NumberStyles.None, CultureInfo.InvariantCulture, out var n) && n <= max => n,
            _ => throw new FormatException($"header {name} must be a number from 0 to {max}"),
        };

    private ProducerRecord EmptyReply(ConsumerRecord request)
    {
        var topic = request.Header(ReplyTo) ?? "";
        if (!replyTopics.Contains(topic))
        {
            throw new FormatException(
                $"header {ReplyTo} must be one of {string.Join(", ", replyTopics)}");
        }

        var id = request.Headers.LastOrDefault(header => header.Name == CorrelationId).Value;
        return new(topic, null)
        {
            Partition = (int?)Number(request, ReplyPartition, int.MaxValue),
            ExpiresAt = Number(request, "mq-expires-at", ExpiresAtMax) is > 0 and var millis
                ? DateTimeOffset.FromUnixTimeMilliseconds(millis)
                : null,
            Headers = [new(CorrelationId, id)],
        };
    }

    private async Task Send(ProducerRecord reply)
    {
        try
        {
            await producer.SendAsync(reply).ConfigureAwait(false);
        }
        catch (MqException e) when (e.Code == Code.BatchTooLarge)
        {
            await producer.SendAsync(Failed(reply, $"the reply is too large: {e.Message}"))
                .ConfigureAwait(false);
        }
    }
}
