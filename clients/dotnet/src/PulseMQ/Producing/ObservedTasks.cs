using System.Reflection;

namespace PulseMQ.Producing;

/// <summary>
/// Reads the flag that decides whether .NET raises UnobservedTaskException for a task. Every way to
/// get a task's error sets it, including await, Wait, WhenAll and Exception. No public API has it.
/// </summary>
internal static class ObservedTasks
{
    private const BindingFlags Hidden = BindingFlags.Instance | BindingFlags.NonPublic;

    private static readonly FieldInfo? Properties = typeof(Task).GetField("m_contingentProperties", Hidden);

    // The names are constants, so that trimming keeps these fields.
    private static readonly FieldInfo? Holder =
        Type.GetType("System.Threading.Tasks.Task+ContingentProperties, System.Private.CoreLib")
            ?.GetField("m_exceptionsHolder", Hidden);

    private static readonly FieldInfo? Handled =
        Type.GetType("System.Threading.Tasks.TaskExceptionHolder, System.Private.CoreLib")
            ?.GetField("m_isHandled", Hidden);

    /// <summary>
    /// Returns whether a task has failed and its error was observed. On a runtime without the flag,
    /// it returns false, so an error is reported twice instead of never.
    /// </summary>
    public static bool Contains(Task task) =>
        task.IsFaulted
            && Properties?.GetValue(task) is { } properties
            && Holder?.GetValue(properties) is { } holder
            && Handled?.GetValue(holder) is true;
}
