using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Machine;

/// <summary>A mount's answer to <see cref="EncryptionCalls.Describe"/>.</summary>
/// <param name="Identity">Of a root, in hexadecimal.</param>
/// <param name="OwnKey">The public key of the mount's client.</param>
/// <param name="Keyring">Null unless the directory is a root, with a well-formed one.</param>
internal sealed record EncryptionReport(EncryptionState State, string Identity, byte[] OwnKey, Keyring? Keyring)
{
    public bool Has(EncryptionState state) => (State & state) != 0;
}

/// <summary>Sends the <see cref="EncryptionCalls"/> for an open directory to its mount.</summary>
/// <param name="descriptor">It is closed with this. If it is negative, every call gives the open's error.</param>
[SupportedOSPlatform("linux")]
internal sealed unsafe class EncryptionControl(int descriptor) : IDisposable
{
    private readonly Errno _openError = descriptor < 0 ? (Errno)Marshal.GetLastPInvokeError() : Errno.Ok;

    /// <summary>Asks by descriptor, because .NET cannot list a path that is not UTF-8.</summary>
    public bool IsEmpty => !Directory.EnumerateFileSystemEntries($"/proc/self/fd/{descriptor}").Any();

    public static EncryptionControl Open(ReadOnlySpan<byte> path) =>
        new(Native.OpenAt(Native.WorkingDirectory, [.. path, 0], Native.OpenCloseOnExec | Native.OpenNonBlocking));

    public Outcome<byte[]> Call(uint command, ReadOnlySpan<byte> arguments)
    {
        if (_openError != Errno.Ok)
        {
            return _openError;
        }
        byte* buffer = stackalloc byte[EncryptionCalls.BufferBytes];
        new WireWriter(new Span<byte>(buffer, EncryptionCalls.BufferBytes)).Name(arguments);
        int length = Native.Control(descriptor, command, buffer);
        return length < 0 ? (Errno)Marshal.GetLastPInvokeError() : new ReadOnlySpan<byte>(buffer, length).ToArray();
    }

    public Outcome<EncryptionReport> Describe()
    {
        Outcome<byte[]> reply = Call(EncryptionCalls.Describe, []);
        if (reply.Failed)
        {
            return reply.Error;
        }
        WireReader reader = new(reply.Value);
        EncryptionReport report = new((EncryptionState)reader.U8(), Convert.ToHexStringLower(reader.Name()),
            reader.Name().ToArray(), Keyring.Parse(reader.ToEnd()));
        return reader.Ok ? report : Errno.ENOTTY;
    }

    public void Dispose()
    {
        if (descriptor >= 0)
        {
            Native.Close(descriptor);
        }
    }
}
