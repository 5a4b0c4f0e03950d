namespace PulseMQ.Network;

/// <summary>
/// Decides when a client's wrong password becomes a permanent error: "Rejected credentials" in
/// docs/protocol/behaviour.md.
/// </summary>
internal sealed class PasswordRejections(TimeSpan patience)
{
    private Deadline? permanentAt;

    public void Accepted() => permanentAt = null;

    /// <summary>Records a failed login, and returns the error for the application.</summary>
    public MqException Rejected(Failure failure)
    {
        permanentAt = failure.CredentialsInvalid ? permanentAt ?? Deadline.After(patience) : null;
        var permanent = permanentAt is { Passed: true };
        var text = failure.PrincipalDisabled ? "the user is disabled" : "wrong user name or password";
        if (permanent)
        {
            text += $"; the broker has rejected it for {patience.TotalSeconds} seconds";
        }

        return new(failure with { Text = text }) { PasswordOutdated = permanent };
    }
}
