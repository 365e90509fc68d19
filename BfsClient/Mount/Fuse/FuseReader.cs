using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Parses structures and names from an untrusted request. It keeps the reason to refuse the request, if any:
/// EINVAL if it is too short, else the error of the first requirement that it fails.
/// </summary>
internal ref struct FuseReader(ReadOnlySpan<byte> bytes)
{
    private ReadOnlySpan<byte> _rest = bytes;

    public Errno Error { get; private set; }

    public readonly bool Ok => Error == Errno.Ok;

    public readonly int Remaining => _rest.Length;

    public T Take<T>()
        where T : unmanaged
    {
        ReadOnlySpan<byte> value = Bytes((uint)Unsafe.SizeOf<T>());
        return value.IsEmpty ? default : MemoryMarshal.Read<T>(value);
    }

    /// <summary>A name and the zero byte that ends it.</summary>
    public ReadOnlySpan<byte> Name()
    {
        int length = _rest.IndexOf((byte)0);
        if (length <= 0)
        {
            Error = Errno.EINVAL;
            _rest = default;
            return default;
        }
        ReadOnlySpan<byte> name = _rest[..length];
        _rest = _rest[(length + 1)..];
        return name;
    }

    /// <summary>
    /// The name of a directory entry. Only a stored name, shown without the key, may exceed 255 bytes.
    /// </summary>
    public ReadOnlySpan<byte> FileName()
    {
        ReadOnlySpan<byte> name = Name();
        Require(name.Length <= StoredName.MaxBytes, Errno.ENAMETOOLONG);
        return name;
    }

    public void Require(bool condition, Errno otherwise)
    {
        if (Ok && !condition)
        {
            Error = otherwise;
        }
    }

    public ReadOnlySpan<byte> Bytes(uint count)
    {
        if (count > (uint)_rest.Length)
        {
            Error = Errno.EINVAL;
            _rest = default;
            return default;
        }
        ReadOnlySpan<byte> taken = _rest[..(int)count];
        _rest = _rest[(int)count..];
        return taken;
    }
}
