using System.Collections.Concurrent;

namespace PulseMQ.Conformance;

/// <summary>A call of TransactAsync whose function waits until the scenario ends it.</summary>
internal sealed class TransactionVerbs
{
    private readonly TaskCompletionSource returns = new();
    private readonly Task result;
    private IMqTransaction transaction = null!;

    public TransactionVerbs(MqClient client, Request made) =>
        result = client.TransactAsync(
            tx =>
            {
                transaction = tx;
                return returns.Task;
            },
            made.Time("transaction_timeout"));

    /// <summary>By object name, acknowledges the job or record from its last "next", or a held one.</summary>
    public static ConcurrentDictionary<string, Action<IMqTransaction, Request>> AckLast { get; } = [];

    public Task Perform(Request r) => r.Verb switch
    {
        "submit" => Accepted(() => Task.WhenAll(
            r.List("values").Select(v => transaction.SendAsync(ProducerVerbs.Record(r, v))))),
        "ack" => Accepted(() => Task.Run(() => AckLast[r["from"]!](transaction, r))),
        "commit" => End(null),
        "abort" => End(new InvalidOperationException("refused")),
        _ => throw new NotSupportedException(r.Verb),
    };

    private static async Task<string> Accepted(Func<Task> call)
    {
        try
        {
            await call();
            return "accepted=true";
        }
        catch (Exception e) when (e is MqException or InvalidOperationException or ArgumentException)
        {
            return "accepted=false";
        }
    }

    private async Task<string> End(Exception? thrown)
    {
        _ = thrown is null ? returns.TrySetResult() : returns.TrySetException(thrown);
        try
        {
            await result;
            return "outcome=committed";
        }
        catch (MqOutcomeUnknownException)
        {
            return "outcome=unknown";
        }
        catch (Exception e) when (e is MqTransactionAbortedException || e == thrown)
        {
            var text = e.Message.ReplaceLineEndings(" ");
            return $"outcome=aborted cause={Adapter.Name(e.InnerException ?? e)} text={text}";
        }
    }
}
