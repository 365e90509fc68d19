using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>An error or a value.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct Outcome<T>(Errno Error, T Value)
{
    public bool Failed => Error != Errno.Ok;

    public static implicit operator Outcome<T>(T value) => new(Errno.Ok, value);

    public static implicit operator Outcome<T>(Errno error) => new(error, default!);
}
