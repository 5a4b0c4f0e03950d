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
    /// "harm" completes the error message after "it could". "finished" reports whether the
    /// application has settled or marked an item itself, which makes the next read safe.
    /// "takeBack" gets the item that the failing loop has already received.
    /// </summary>
    public static IAsyncEnumerator<T> Guard<T>(
        IAsyncEnumerator<T> items, string harm, Func<T, bool> finished, Action<T>? takeBack = null)
    {
        List<string> callers = [.. LibraryCallers()];
        var operators = callers.FindAll(
            name => name.StartsWith("System.Linq.", Exact) && name.EndsWith(".MoveNext", Exact));
        var chunk = operators.FindLastIndex(name => name.Contains("Chunk", Exact));
        var parallel =
            callers.Exists(name => name.StartsWith("System.Threading.Tasks.Parallel", Exact));
        if (chunk < 0 && !parallel)
        {
            return items;
        }

        // With a parallelism of 1, one async call makes every read. Chunk(1) yields after each
        // read, so it never makes two in one call. An operator in between hides both patterns.
        bool IsSequential(bool sameCall) =>
            parallel ? sameCall && chunk < 0 : !sameCall && chunk == 0;

        return new Checked<T>(items, (previous, sameCall) =>
        {
            if (!IsSequential(sameCall) && !finished(previous))
            {
                takeBack?.Invoke(previous);
                var name = parallel ? "Parallel.ForEachAsync" : "Chunk";
                throw new InvalidOperationException($"{name} can read ahead, so it could {harm}");
            }
        });
    }

    /// <summary>Lists the methods between the consumer and the application's own code.</summary>
    private static IEnumerable<string> LibraryCallers() =>
        new StackTrace().GetFrames()
            .Select(DiagnosticMethodInfo.Create)
            .SkipWhile(each => each?.DeclaringAssemblyName == typeof(ReadAhead).Assembly.FullName)
            .Select(each => $"{each?.DeclaringTypeName}.{each?.Name}")
            .TakeWhile(name => name.StartsWith("System.", Exact));

    /// <summary>
    /// Calls "check" before each read but the first. It passes the previous item, and whether the
    /// same call of an async method requested that item.
    /// </summary>
    private sealed class Checked<T>(IAsyncEnumerator<T> items, Action<T, bool> check)
        : IAsyncEnumerator<T>
    {
        private readonly AsyncLocal<long> lastReadOfCall = new();
        private long reads;

        public T Current => items.Current;

        // This method is not async, so that its caller keeps the AsyncLocal's new value.
        public ValueTask<bool> MoveNextAsync()
        {
            if (items.Current is { } previous)
            {
                check(previous, lastReadOfCall.Value == reads);
            }

            lastReadOfCall.Value = ++reads;
            return items.MoveNextAsync();
        }

        public ValueTask DisposeAsync() => items.DisposeAsync();
    }
}
