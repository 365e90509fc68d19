using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>The progress of the scan for the parents of files; part of the superblock.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct ParentScan
{
    /// <summary>Where it continues among the entries of <see cref="NextInode"/>.</summary>
    public ulong NextKey;

    /// <summary>0 while no scan runs.</summary>
    public uint NextInode;
    private ushort _wasScanned;
    private ushort _isIncomplete;

    /// <summary>Every file of an earlier version has been seen.</summary>
    public bool WasScanned
    {
        readonly get => _wasScanned != 0;
        set => _wasScanned = value ? (ushort)1 : (ushort)0;
    }

    /// <summary>Since the last scan began, a file has lost a parent that another of its names could replace.</summary>
    public bool IsIncomplete
    {
        readonly get => _isIncomplete != 0;
        set => _isIncomplete = value ? (ushort)1 : (ushort)0;
    }
}
