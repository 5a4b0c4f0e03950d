using System.Diagnostics;

namespace PulseMQ.Consuming;

/// <summary>
/// Stops the standard library's operators that request an item before the previous one has been
/// processed. An enumerator gets the same calls from them as from a sequential loop, so they are
/// recognized on the stack.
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
        Loop loop,
        IAsyncEnumerator<T> items,
        string harm,
        Func<T, bool> finished,
        Action<T>? takeBack = null)
    {
        List<string> callers = [.. LibraryCallers()];
        var operators = callers.FindAll(IsOperator);
        var chunk = operators.FindLastIndex(IsChunk);
        var parallel =
            callers.Exists(name => name.StartsWith("System.Threading.Tasks.Parallel", Exact));
        if (chunk < 0 && !parallel)
        {
            return items;
        }

        var warned = false;
        return new Checked<T>(items, (previous, sameCall, waited) =>
        {
            if (finished(previous))
            {
                return;
            }

            // With a parallelism of 1, one async call makes every read. Chunk(1) yields after each
            // read, so it never makes two in one call. An operator in between hides both patterns.
            var readsAhead = parallel
                ? !sameCall || chunk >= 0
                : (sameCall && IsChunk(operators[0])) || (chunk > 0 && waited && ChunkResumed());
            if (readsAhead)
            {
                takeBack?.Invoke(previous);
                var name = parallel ? "Parallel.ForEachAsync" : "Chunk";
                throw new InvalidOperationException($"{name} can read ahead, so it could {harm}");
            }

            if (chunk > 0 && !warned)
            {
                warned = true;
                loop.Warn($"Chunk reads ahead unless its size is 1, so it could {harm}");
            }
        });
    }

    private static bool IsOperator(string name) =>
        name.StartsWith("System.Linq.", Exact) && name.EndsWith(".MoveNext", Exact);

    private static bool IsChunk(string name) => name.Contains("Chunk", Exact);

    /// <summary>
    /// Returns whether Chunk makes this read directly after awaiting the previous one. Chunk(1)
    /// yields in between, so its reads start in its consumer's call of MoveNextAsync.
    /// </summary>
    private static bool ChunkResumed()
    {
        List<string> callers = [.. LibraryCallers()];
        var resumption = callers.FindIndex(name => name.Contains("AsyncStateMachineBox", Exact));
        var resumed =
            callers.Take(resumption).LastOrDefault(name => name.StartsWith("System.Linq.", Exact), "");
        return IsOperator(resumed) && IsChunk(resumed);
    }

    /// <summary>Lists the methods between the consumer and the application's own code.</summary>
    private static IEnumerable<string> LibraryCallers() =>
        new StackTrace().GetFrames()
            .Select(DiagnosticMethodInfo.Create)
            .SkipWhile(each => each?.DeclaringAssemblyName == typeof(ReadAhead).Assembly.FullName)
            .Select(each => $"{each?.DeclaringTypeName}.{each?.Name}")
            .TakeWhile(name => name.StartsWith("System.", Exact));

    /// <summary>
    /// Calls "check" before each read but the first. It passes the previous item, whether the same
    /// call of an async method requested that item, and whether that read had to wait.
    /// </summary>
    private sealed class Checked<T>(IAsyncEnumerator<T> items, Action<T, bool, bool> check)
        : IAsyncEnumerator<T>
    {
        private readonly AsyncLocal<long> lastReadOfCall = new();
        private long reads;
        private bool waited;

        public T Current => items.Current;

        // This method is not async, so that its caller keeps the AsyncLocal's new value.
        public ValueTask<bool> MoveNextAsync()
        {
            if (items.Current is { } previous)
            {
                check(previous, lastReadOfCall.Value == reads, waited);
            }

            lastReadOfCall.Value = ++reads;
            var read = items.MoveNextAsync();
            waited = !read.IsCompleted;
            return read;
        }

        public ValueTask DisposeAsync() => items.DisposeAsync();
    }
}
