using System.Runtime.InteropServices;

namespace PulseMQ.Testing;

/// <summary>Finds the test broker's binary.</summary>
internal static class BrokerBinary
{
    private const string Name = "pulsemq-test-broker";

    /// <summary>Returns the configured path, the packaged binary, or a name on the PATH.</summary>
    public static string Find(string? configured, string baseDirectory) =>
        configured is { Length: > 0 } ? configured : Packaged(baseDirectory) ?? "pulsemq";

    private static string? Packaged(string baseDirectory)
    {
        // RuntimeIdentifier can name a distribution, which the package doesn't list.
        var system = OperatingSystem.IsMacOS() ? "osx" : "linux";
        var runtime = $"{system}-{RuntimeInformation.OSArchitecture}".ToLowerInvariant();
        string[] paths =
        [
            Path.Join(baseDirectory, "runtimes", runtime, "native", Name),
            Path.Join(baseDirectory, Name), // a build for a single runtime
        ];
        if (OperatingSystem.IsWindows() || Array.Find(paths, File.Exists) is not { } path)
        {
            return null;
        }

        // NuGet doesn't preserve file modes.
        var mode = File.GetUnixFileMode(path);
        if (!mode.HasFlag(UnixFileMode.UserExecute))
        {
            File.SetUnixFileMode(path, mode | UnixFileMode.UserExecute);
        }

        return path;
    }
}
