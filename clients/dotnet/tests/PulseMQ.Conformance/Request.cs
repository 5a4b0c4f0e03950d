namespace PulseMQ.Conformance;

/// <summary>One line from the runner: ID OBJECT VERB NAME=VALUE...</summary>
internal sealed class Request(string[] words)
{
    private readonly Dictionary<string, string> fields =
        words[3..].Select(word => word.Split('=', 2))
        .ToDictionary(p => p[0], p => p[1]);

    public string Id => words[0];
    public string Target => words[1];
    public string Verb => words[2];
    public string Topic => this["topic"] ?? "";
    public string Group => this["group"] ?? "";
    public Partition Partition => new(Topic, Count("partition") ?? 0);
    public Position Offset => Position.At(Number("offset") ?? 0);
    public Position Start => Place("start") ?? Position.Earliest;
    public TimeSpan Timeout => Time("timeout") ?? TimeSpan.FromSeconds(30);

    public string? this[string name] => fields.GetValueOrDefault(name);

    public static byte[]? Bytes(string? text) =>
        text is null or "null" ? null : Convert.FromHexString(text[1..]);

    public static string Hex(byte[]? bytes) =>
        bytes is null ? "null" : "x" + Convert.ToHexStringLower(bytes);

    public long? Number(string name) => long.TryParse(this[name], out var value) ? value : null;

    public int? Count(string name) => (int?)Number(name);

    public TimeSpan? Time(string name) =>
        Number(name) is { } ms ? TimeSpan.FromMilliseconds(ms) : null;

    public string[] List(string name) => this[name] is [_, ..] text ? text.Split(',') : [];

    public IEnumerable<string[]> Pairs(string name) => List(name).Select(p => p.Split(':', 2));

    public Position? Place(string name) => this[name]?.Split(':') switch
    {
        ["earliest"] => Position.Earliest,
        ["latest"] => Position.Latest,
        ["time", var text] when long.TryParse(text, out var time) =>
            Position.At(DateTimeOffset.FromUnixTimeMilliseconds(time)),
        _ => null,
    };
}
