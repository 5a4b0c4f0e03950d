namespace PulseMQ.Tests;

internal static class LoopTests
{
    public static async Task WorkWithoutTheGateAdmitsOtherThreadsButNoOtherTask()
    {
        var loop = new Loop((_, _) => { });
        List<string> events = [];
        var next = Task.CompletedTask;
        await loop.Run(() =>
        {
            next = loop.Run(() => Note("next task"));
            loop.WithoutGate(() =>
            {
                var thread = new Thread(() => Note("other thread"));
                thread.Start();
                thread.Join();
            });
            Assert.True(loop.Gate.IsHeldByCurrentThread, "expected the gate to be taken again");
            return Note("first task");
        });
        await next;
        Assert.Equal(["other thread", "first task", "next task"], events);

        Task Note(string text)
        {
            lock (loop.Gate)
            {
                events.Add(text);
            }

            return Task.CompletedTask;
        }
    }
}
