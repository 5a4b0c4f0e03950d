using System.Reflection;

namespace PulseMQ.Tests;

/// <summary>
/// Runs the public static methods of the classes whose names end in Tests, or those whose name
/// holds the argument. The working folder is clients/dotnet.
/// </summary>
internal static class Program
{
    private static async Task<int> Main(string[] args)
    {
        if (args is [nameof(OutcomeTests.ExitWhileClosing), var address])
        {
            await OutcomeTests.ExitWhileClosing(address);
            return 0;
        }

        var tests =
            from type in typeof(Program).Assembly.GetTypes()
            where type.Name.EndsWith("Tests", StringComparison.Ordinal)
            from method in type.GetMethods(BindingFlags.Public | BindingFlags.Static)
            select (Name: $"{type.Name}.{method.Name}", Method: method);
        var (passed, failed) = (0, 0);
        foreach (var (name, method) in tests.Where(test => args.All(test.Name.Contains)))
        {
            try
            {
                var running = method.Invoke(null, null) as Task ?? Task.CompletedTask;
                await running.WaitAsync(Assert.Patience);
                passed++;
            }
            catch (Exception e)
            {
                Console.WriteLine($"FAILED {name}: {e}");
                failed++;
            }
        }

        Console.WriteLine($"{passed} passed, {failed} failed");
        return failed == 0 && passed > 0 ? 0 : 1;
    }
}
