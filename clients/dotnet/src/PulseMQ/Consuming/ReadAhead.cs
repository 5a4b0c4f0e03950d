using System.Diagnostics;

namespace PulseMQ.Consuming;

/// <summary>
/// Stops the standard library's operators that request an item before the previous one has been
/// processed. An enumerator gets the same calls from them as from a sequential loop, so they are
/// recognized on the stack, once per loop.
/// </summary>
internal static class ReadAhead
{
    private const StringComparison Exact = StringComparison.Ordinal;

    /// <summary>
    /// "harm" completes the error message after "it would". "takeBack" gets the item that the
    /// failing loop has already received.
    /// </summary>
    public static IAsyncEnumerator<T> Guard<T>(
        IAsyncEnumerator<T> items, string harm, Action<T>? takeBack = null)
    {
        foreach (var caller in LibraryCallers())
        {
            if (caller.StartsWith("System.Linq.", Exact) && caller.Contains("Chunk", Exact))
            {
                throw new InvalidOperationException($"Chunk reads ahead, so it would {harm}");
            }

            if (caller.StartsWith("System.Threading.Tasks.Parallel", Exact))
            {
                return new SingleReader<T>(
                    items, takeBack, $"Parallel.ForEachAsync reads ahead, so it would {harm}");
            }
        }

        return items;
    }

    /// <summary>Lists the methods between the consumer and the application's own code.</summary>
    private static IEnumerable<string> LibraryCallers() =>
        new StackTrace().GetFrames()
            .Select(DiagnosticMethodInfo.Create)
            .SkipWhile(each => each?.DeclaringAssemblyName == typeof(ReadAhead).Assembly.FullName)
            .Select(each => $"{each?.DeclaringTypeName}.{each?.Name}")
            .TakeWhile(name => name.StartsWith("System.", Exact));

    /// <summary>Fails when a second task reads. A parallelism of 1 is safe and allowed.</summary>
    private sealed class SingleReader<T>(
        IAsyncEnumerator<T> items, Action<T>? takeBack, string error) : IAsyncEnumerator<T>
    {
        private readonly AsyncLocal<long> lastReadOfTask = new();
        private long reads;

        public T Current => items.Current;

        // This method is not async, so that its caller keeps the AsyncLocal's new value.
        public ValueTask<bool> MoveNextAsync()
        {
            if (lastReadOfTask.Value != reads)
            {
                if (items.Current is { } received)
                {
                    takeBack?.Invoke(received);
                }

                throw new InvalidOperationException(error);
            }

            lastReadOfTask.Value = ++reads;
            return items.MoveNextAsync();
        }

        public ValueTask DisposeAsync() => items.DisposeAsync();
    }
}
