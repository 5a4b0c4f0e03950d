namespace PulseMQ;

/// <summary>Checks whose errors say what was given and what is allowed.</summary>
internal static class Require
{
    public static T Within<T>(T value, T min, T max, string name)
        where T : IComparable<T>
        {
        return value.CompareTo(min) >= 0 && value.CompareTo(max) <= 0
            ? value
            : throw new ArgumentOutOfRangeException(name, value, $"The value must be between {min} and {max}.");
    }

    public static int Positive(int value, string name) => Within(value, 1, int.MaxValue, name);

    public static TimeSpan Positive(TimeSpan value, string name) =>
        Within(value, TimeSpan.FromMilliseconds(1), TimeSpan.FromDays(24), name);

    public static TimeSpan Lease(TimeSpan value, string name) =>
        Within(value, TimeSpan.FromMilliseconds(100), TimeSpan.FromHours(24), name);
}
