using System.Diagnostics;
using System.Text.Unicode;

namespace PulseMQ.Leasing;

/// <summary>Describes the exceptions of handlers for the log and for the broker.</summary>
internal static class Failures
{
    private const int ReasonBytesMax = 1024;
    private const int CauseBytesMax = 200;
    private const int WrapperFramesMax = 2;

    /// <summary>Returns the exception, or a substitute if printing it would throw.</summary>
    public static Exception Printable(Exception failure)
    {
        try
        {
            _ = (failure.ToString(), failure.Message, failure.GetBaseException().Message);
            return failure;
        }
        catch (Exception)
        {
            return new InvalidOperationException($"{failure.GetType().Name} has no readable message");
        }
    }

    /// <summary>Returns the exception's text, and as much of its stack and cause as fits.</summary>
    public static string Reason(Exception failure)
    {
        var (error, root) = (Cut(Text(failure), ReasonBytesMax / 2), failure.GetBaseException());
        string[] lines = root == failure
            ? [.. Frames(root)]
            : [
                .. Frames(failure).Take(WrapperFramesMax),
                $"Caused by: {Cut(Text(root), CauseBytesMax)}",
                .. Frames(root),
            ];
        var fitting = Cut($"{error}\nStack trace:\n{string.Join('\n', lines)}\n");
        return lines.Length == 0 ? error : fitting[..fitting.LastIndexOf('\n')];
    }

    /// <summary>Returns the longest prefix that fits in this many bytes of UTF-8.</summary>
    public static string Cut(string text, int bytes = ReasonBytesMax)
    {
        Utf8.FromUtf16(text, stackalloc byte[bytes], out var fitting, out _);
        return text[..fitting];
    }

    private static string Text(Exception e) => $"{e.GetType().Name}: {e.Message}";

    /// <summary>Returns a line for each call outside the SDK, without its directory.</summary>
    private static IEnumerable<string> Frames(Exception e) =>
        from frame in new StackTrace(e, fNeedFileInfo: true).GetFrames()
        let line = new StackTrace(frame).ToString().Trim()
        where line.StartsWith("at ", StringComparison.Ordinal)
            && !line.StartsWith("at System.Runtime.", StringComparison.Ordinal)
            && DiagnosticMethodInfo.Create(frame)?.DeclaringAssemblyName
                != typeof(Failures).Assembly.FullName
        select line[3..].Split('(')[0] + (frame.GetFileName() is { } file
            ? $" ({Path.GetFileName(file)}:{frame.GetFileLineNumber()})"
            : "");
}
