namespace PulseMQ.Hosting;

/// <summary>The settings in the configuration section <c>PulseMQ</c>.</summary>
public sealed class MqOptions
{
    /// <summary>
    /// Gets or sets the required broker address: <c>mq://host:port,host:port</c>, or <c>mqs://</c>
    /// for TLS.
    /// </summary>
    public string Brokers { get; set; } = "";

    /// <summary>Gets or sets the user name for password authentication.</summary>
    public string? User { get; set; }

    /// <summary>Gets or sets the user's password.</summary>
    public string? Password { get; set; }

    /// <summary>Gets or sets the client's settings. Its warnings go to the host's log.</summary>
    public ClientOptions Client { get; set; } = new();

    /// <summary>Gets or sets the settings of all registered producers.</summary>
    public ProducerOptions Producer { get; set; } = new();

    /// <summary>Gets each worker's settings, by the name of its group.</summary>
    public Dictionary<string, QueueOptions> Workers { get; } =
        new(StringComparer.OrdinalIgnoreCase);

    internal MqClient CreateClient() => new(
        Brokers,
        (User, Password) is ({ Length: > 0 } user, { } password)
            ? Client with { Credentials = Credentials.User(user, password) }
            : Client);
}
