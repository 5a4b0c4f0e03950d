using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;

namespace PulseMQ.Network;

/// <summary>The client's side of one SCRAM-SHA-256 exchange: RFC 5802 and RFC 7677.</summary>
internal sealed partial class Scram(string name, string secret, string nonce)
{
    private byte[]? expectedFinal;

    public string First => "n,," + FirstBare;

    private string FirstBare => "n=" + name.Replace("=", "=3D").Replace(",", "=2C") + ",r=" + nonce;

    public string Proof(ReadOnlySpan<byte> message)
    {
        var challenge = Encoding.UTF8.GetString(message);
        var parts = Challenge().Match(challenge).Groups;
        if (!parts[1].Value.StartsWith(nonce, StringComparison.Ordinal)
            || !System.Buffers.Text.Base64.IsValid(parts[2].Value))
        {
            throw new MqException(ErrorKind.Security, "the broker's SCRAM challenge is invalid");
        }

        var iterations = int.Parse(parts[3].Value, CultureInfo.InvariantCulture);
        if (iterations is < 4096 or > 65_536)
        {
            throw new MqException(
                ErrorKind.Security,
                $"the broker's SCRAM iteration count is {iterations}: must be 4096 to 65536");
        }

        var salt = Convert.FromBase64String(parts[2].Value);
        var salted =
            Rfc2898DeriveBytes.Pbkdf2(secret, salt, iterations, HashAlgorithmName.SHA256, 32);
        var withoutProof = "c=biws,r=" + parts[1].Value;
        var transcript = Encoding.UTF8.GetBytes($"{FirstBare},{challenge},{withoutProof}");
        var clientKey = HMACSHA256.HashData(salted, "Client Key"u8);
        var signature = HMACSHA256.HashData(SHA256.HashData(clientKey), transcript);
        var server = HMACSHA256.HashData(HMACSHA256.HashData(salted, "Server Key"u8), transcript);
        expectedFinal = Encoding.UTF8.GetBytes("v=" + Convert.ToBase64String(server));
        byte[] proof = [.. clientKey.Zip(signature, (a, b) => (byte)(a ^ b))];
        return $"{withoutProof},p={Convert.ToBase64String(proof)}";
    }

    public void Verify(ReadOnlySpan<byte> last)
    {
        if (expectedFinal is null || !CryptographicOperations.FixedTimeEquals(expectedFinal, last))
        {
            throw new MqException(
                ErrorKind.Security, "the broker's SCRAM signature is invalid");
        }
    }

    [GeneratedRegex("^r=([^,]+),s=([^,]+),i=([0-9]{1,9})(,|$)")]
    private static partial Regex Challenge();
}
