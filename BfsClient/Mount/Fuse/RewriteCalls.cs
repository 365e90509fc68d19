using System.Runtime.InteropServices;

namespace BfsClient.Mount.Fuse;

/// <summary>The ioctl(2) commands of <c>bfs rewrite</c>, numbered after the <see cref="QuotaCalls"/>.</summary>
internal static class RewriteCalls
{
    /// <summary>On any file or directory: returns the number of data fragments that files are converted to.</summary>
    public const uint Begin = 0x4204;

    /// <summary>On a regular file: takes a <see cref="RewritePosition"/>, and returns the next one.</summary>
    public const uint Step = 0xc000_4205 | (RewritePosition.SizeBytes << 16);

    /// <summary>The same for an encrypted file or directory, which it moves to the newest key.</summary>
    public const uint StepKeys = Step + 1;
}

/// <summary>A <see cref="Vfs.RewriteStep"/> as the argument of an ioctl. The mount reads only the offset.</summary>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct RewritePosition(ulong Offset, int Bytes, int IsBusy)
{
    public const int SizeBytes = 16;
}
