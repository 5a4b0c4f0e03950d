namespace PulseMQ.Network;

/// <summary>Pauses that double with each failure in a row, with jitter.</summary>
internal sealed class Backoff(int millisecondsMin, int millisecondsMax)
{
    private int failures;
    private int leaderMoves;

    public bool IsLongest => millisecondsMin << failures >= millisecondsMax;

    public static Backoff Retry() => new(20, 1000);

    public static Backoff Reconnect() => new(50, 2000);

    public static Backoff Resume() => new(2000, 10_000);

    public TimeSpan Next(MqException failure)
    {
        var full = Math.Min(millisecondsMax, millisecondsMin << failures);
        failures += full < millisecondsMax ? 1 : 0;
        return TimeSpan.FromMilliseconds(
            Math.Max(Random.Shared.Next(full / 2, full + 1), failure.Details.WaitMs));
    }

    /// <summary>
    /// Returns true once after each move of the leader, so retries without a pause cannot spin.
    /// </summary>
    public bool SkipsFor(Leader leader)
    {
        var moved = leader.Moves != leaderMoves;
        leaderMoves = leader.Moves;
        return moved;
    }

    public void Reset() => failures = 0;
}
