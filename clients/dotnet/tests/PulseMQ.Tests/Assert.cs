using System.Text.Json;

namespace PulseMQ.Tests;

internal static class Assert
{
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    /// <summary>Compares by content.</summary>
    public static void Equal<T>(T wanted, T got, string what = "")
    {
        var (a, b) = (JsonSerializer.Serialize(wanted), JsonSerializer.Serialize(got));
        True(a == b, $"{what} wanted {a}, got {b}");
    }

    public static void True(bool holds, string otherwise)
    {
        if (!holds)
        {
            throw new InvalidOperationException(otherwise);
        }
    }

    /// <summary>Polls for a state that has no event.</summary>
    public static async Task Eventually(Func<bool> holds, string otherwise)
    {
        for (var deadline = Deadline.After(Patience / 2); !holds(); await Task.Delay(20))
        {
            True(!deadline.Passed, otherwise);
        }
    }

    public static T Throws<T>(Action action)
        where T : Exception
        {
        try
        {
            action();
        }
        catch (T e)
        {
            return e;
        }

        throw new InvalidOperationException($"wanted {typeof(T).Name}");
    }

    public static async Task<T> Fails<T>(Task task)
        where T : Exception
        {
        await task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return Throws<T>(task.GetAwaiter().GetResult);
    }
}
