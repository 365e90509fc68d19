using System.Net;
using System.Text;

namespace BfsCore.Membership.Joining;

/// <summary>
/// What a machine needs to join a cluster. People paste it, so its encoding is compact: a kind u8, then fields with
/// variable-length numbers.
/// </summary>
internal abstract record Invitation
{
    public const int SecretBytes = 16;

    private protected enum Kind : byte
    {
        Founding = 1,
        Member = 2,
    }

    private enum HostForm : byte
    {
        Name,
        IPv4 = 4,
        IPv6 = 16,
    }

    /// <summary>Names the invitation in file names, and reveals nothing.</summary>
    public abstract string Id { get; }

    public byte[] Encode()
    {
        using var stream = new MemoryStream();
        using var writer = new BinaryWriter(stream);
        Write(writer);
        return stream.ToArray();
    }

    /// <summary>Accepts any bytes; null unless they are an invitation that this release knows.</summary>
    public static Invitation? Decode(byte[] bytes)
    {
        using var reader = new BinaryReader(new MemoryStream(bytes));
        try
        {
            Invitation? invitation = (Kind)reader.ReadByte() switch
            {
                Kind.Founding => FoundingInvitation.Read(reader),
                Kind.Member => MemberInvitation.Read(reader),
                _ => null,
            };
            return reader.BaseStream.Position == bytes.Length ? invitation : null;
        }
        catch (Exception e) when (e is IOException or FormatException or ArgumentException)
        {
            return null;
        }
    }

    private protected abstract void Write(BinaryWriter writer);

    /// <summary>A name omits the ending that it shares with the host before it, usually the domain.</summary>
    private protected static void WriteHost(BinaryWriter writer, string host, string previous)
    {
        if (IPAddress.TryParse(host, out IPAddress? address) && address.GetAddressBytes() is var bytes
            && new IPAddress(bytes).ToString() == host)
        {
            writer.Write((byte)bytes.Length);
            writer.Write(bytes);
            return;
        }
        int shared = host.Reverse().Zip(previous.Reverse()).TakeWhile(pair => pair.First == pair.Second).Count();
        writer.Write((byte)HostForm.Name);
        writer.Write7BitEncodedInt(shared);
        writer.Write(host[..^shared]);
    }

    private protected static string ReadHost(BinaryReader reader, string previous)
    {
        var form = (HostForm)reader.ReadByte();
        if (form is HostForm.IPv4 or HostForm.IPv6)
        {
            return new IPAddress(ReadBytes(reader, (int)form)).ToString();
        }
        string ending = previous[^ReadNumber(reader, previous.Length)..];
        string host = Encoding.UTF8.GetString(ReadBytes(reader, ReadNumber(reader, byte.MaxValue))) + ending;
        return form == HostForm.Name && host.Length > 0 && !host.Any(char.IsControl)
            ? host : throw new FormatException();
    }

    private protected static int ReadNumber(BinaryReader reader, int max) =>
        reader.Read7BitEncodedInt() is >= 0 and var number && number <= max ? number : throw new FormatException();

    private protected static byte[] ReadBytes(BinaryReader reader, int count) =>
        reader.ReadBytes(count) is var bytes && bytes.Length == count ? bytes : throw new EndOfStreamException();
}
