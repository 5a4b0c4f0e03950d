using System.Text.RegularExpressions;

namespace PulseMQ.Network;

/// <summary>Where a broker listens.</summary>
internal sealed partial record Address(string Host, int Port)
{
    private const int PortDefault = 9090;

    public static (Address[] Addresses, bool Tls) ParseSeeds(string text)
    {
        if (text.Contains('@'))
        {
            // The text is not repeated: it may hold a secret.
            throw new ArgumentException("A broker address cannot contain a user name or password: set Credentials.");
        }

        var tls = text.Contains("mqs://");
        return tls && text.Contains("mq://")
            ? throw new ArgumentException($"'{text}' mixes mq:// and mqs://: use one scheme.")
            : ([.. text.Split(',', StringSplitOptions.TrimEntries).Select(Parse)], tls);
    }

    public static Address Parse(string text)
    {
        var parts = Form().Match(text);
        if (!parts.Success)
        {
            throw new ArgumentException($"'{text}' is not a broker address: use mq://host:port or mqs://host:port.");
        }

        var port = int.TryParse(parts.Groups["port"].Value, out var given) ? given : PortDefault;
        return new(parts.Groups["host"].Value, Require.Within(port, 1, 65535, $"port of {text}"));
    }

    public override string ToString() => Host.Contains(':') ? $"[{Host}]:{Port}" : $"{Host}:{Port}";

    [GeneratedRegex(@"^(mqs?://)?(\[(?<host>[\w:.%]+)\]|(?<host>[\w.-]+))(:(?<port>[0-9]{1,5}))?$")]
    private static partial Regex Form();
}
