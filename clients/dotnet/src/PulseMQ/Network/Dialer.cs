using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace PulseMQ.Network;

/// <summary>Opens connections: TCP, TLS, HELLO and login, within the connect timeout.</summary>
internal sealed class Dialer(Loop loop, ClientOptions options)
{
    private const uint Magic = 0x504D5131;

    private readonly PasswordRejections rejections = new(options.PasswordPatience);

    public async Task<Connection> Dial(Address address)
    {
        if (PlaintextTokens.Objection(options, address) is { } objection)
        {
            throw new MqException(ErrorKind.Security, objection) { Misconfigured = true };
        }

        var deadline = Deadline.After(options.ConnectTimeout);
        var stream = await Task.Run(() => Open(address));
        var connection = new Connection(loop, address, stream, options.RequestTimeout);
        try
        {
            var request = new HelloRequest
            {
                Magic = Magic,
                ClientName = options.Name,
                ClientVersion = typeof(Dialer).Assembly.GetName().Version?.ToString(3) ?? "",
            };
            var hello = await deadline.Wait(connection.Call<HelloResponse>(request.Write));
            if (hello.Magic != Magic)
            {
                throw new MqException(ErrorKind.Connection, "the server is not a PulseMQ broker");
            }

            if (hello.BrokerVersion.TrimStart('v') is ['0', '.', >= '0' and <= '8', '.', ..])
            {
                throw new MqException(
                    Code.UnsupportedVersion,
                    $"the broker runs release {hello.BrokerVersion}; upgrade it to 0.9 or later");
            }

            if (hello.Mechanisms.Count > 0)
            {
                await LogIn(connection, deadline);
                rejections.Accepted();
            }

            return connection;
        }
        catch (MqException e)
        {
            connection.Close(e);
            if (e.Code == Code.Unauthenticated)
            {
                throw options.Credentials?.Scram is null ? e : rejections.Rejected(e.Details);
            }

            var context = $"cannot connect to {address}";
            throw e.Retriable ? new(ErrorKind.Connection, context, e) : new MqException(context, e);
        }
    }

    private async Task<Stream> Open(Address address)
    {
        var tls = options.Tls is null ? null : Handshake(options.Tls, address.Host);
        using var timeout = new CancellationTokenSource(options.ConnectTimeout);
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(address.Host, address.Port, timeout.Token);
            var plain = new NetworkStream(socket, ownsSocket: true);
            if (tls is null)
            {
                return plain;
            }

            var secured = new SslStream(plain);
            await secured.AuthenticateAsClientAsync(tls, timeout.Token);
            return secured;
        }
        catch (AuthenticationException e)
        {
            socket.Dispose();
            throw new MqException(
                ErrorKind.Security,
                $"the TLS handshake with {address} failed "
                    + "(check that the port uses TLS and that its certificate is trusted)",
                e);
        }
        catch (Exception e)
        {
            socket.Dispose();
            var cause = e is OperationCanceledException ? new TimeoutException() : e;
            throw DialErrors.At(address, cause);
        }
    }

    private static SslClientAuthenticationOptions Handshake(TlsOptions tls, string host)
    {
        try
        {
            var handshake = new SslClientAuthenticationOptions { TargetHost = host };
            if (tls.CaFile is not null)
            {
                handshake.CertificateChainPolicy = new()
                {
                    TrustMode = X509ChainTrustMode.CustomRootTrust,
                    RevocationMode = X509RevocationMode.NoCheck,
                };
                handshake.CertificateChainPolicy.CustomTrustStore.ImportFromPemFile(tls.CaFile);
            }

            if (tls.CertificateFile is not null)
            {
                var chain = new X509Certificate2Collection();
                chain.ImportFromPemFile(tls.CertificateFile);
                var own = X509Certificate2.CreateFromPemFile(tls.CertificateFile, tls.KeyFile);
                handshake.ClientCertificateContext =
                    SslStreamCertificateContext.Create(own, chain, offline: true);
            }

            tls.Configure?.Invoke(handshake);
            return handshake;
        }
        catch (Exception e)
        {
            throw new MqException(ErrorKind.Security, "cannot load the TLS settings", e);
        }
    }

    private async Task LogIn(Connection connection, Deadline deadline)
    {
        if (options.Credentials?.Scram is var (name, secret))
        {
            var scram = new Scram(name, secret, Guid.NewGuid().ToString());
            var challenge = await Step("SCRAM-SHA-256", scram.First);
            var proof = await Task.Run(() => scram.Proof(challenge.Data.Span));
            scram.Verify((await Step("", proof)).Data.Span);
        }
        else if (options.Credentials?.Provider is { } provider)
        {
            var answer = await Step("BEARER", await Token(provider, deadline));
            if (answer.LifetimeMs > 0)
            {
                loop.Start(() => Renew(connection, answer.LifetimeMs));
            }
        }
        else
        {
            // A certificate may have been the login. If not, connecting is what should fail.
            await deadline.Wait(connection.Call<MetadataResponse>(Metadata.Request([]).Write));
        }

        Task<AuthResponse> Step(string mechanism, string data)
        {
            var request = new AuthRequest
            {
                Mechanism = mechanism,
                Data = Encoding.UTF8.GetBytes(data),
            };
            return deadline.Wait(connection.Call<AuthResponse>(request.Write));
        }
    }

    private static async Task<string> Token(
        Func<CancellationToken, Task<string>> provider, Deadline deadline)
    {
        using var timeout = new CancellationTokenSource(deadline.Timeout);
        try
        {
            return await Task.Run(() => provider(timeout.Token)).WaitAsync(timeout.Token)
                ?? throw new InvalidOperationException("it returned null");
        }
        catch (OperationCanceledException e) when (timeout.IsCancellationRequested)
        {
            throw MqException.Unreachable("the token provider did not return in time", e);
        }
        catch (Exception e)
        {
            throw new MqException(ErrorKind.Connection, "the token provider failed", e);
        }
    }

    /// <summary>If this fails, the broker ends the connection and the next one logs in.</summary>
    private async Task Renew(Connection connection, ulong lifetimeMs)
    {
        var due = TimeSpan.FromMilliseconds(Math.Clamp(0.8 * lifetimeMs, 1000, int.MaxValue));
        var retry = TimeSpan.FromMilliseconds(Math.Max(1000, due.TotalMilliseconds / 16));

        // Retries end with the connection, which the broker closes when the token expires.
        for (; !await EndsWithin(due); due = retry)
        {
            try
            {
                await LogIn(connection, Deadline.After(options.RequestTimeout));
                return;
            }
            catch (MqException e)
            {
                loop.Warn("cannot renew the token", e);
            }
        }

        async Task<bool> EndsWithin(TimeSpan time)
        {
            try
            {
                await connection.Ended.WaitAsync(time);
                return true;
            }
            catch (TimeoutException)
            {
                return false;
            }
        }
    }
}
