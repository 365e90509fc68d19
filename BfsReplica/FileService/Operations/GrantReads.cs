using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Operations;

/// <summary>GetGrants and FindGrants, which match keyrings with the cluster's clients.</summary>
internal sealed class GrantReads(Volume volume, Directory directories, HandleResolver handles,
    ClientFingerprints fingerprints)
{
    /// <summary>A change of the clients ends all leases, so the lease on the root covers the whole result.</summary>
    public Errno Get(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        Errno status = handles.ResolveArgument(ref reader, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        KeyringLayout keyring = XattrEntries.KeyringOf(volume, volume.GetInode(number));
        if (!keyring.IsWellFormed)
        {
            return Errno.ENODATA;
        }
        body.Name(keyring.Bytes);
        body.U8(volume.Keyrings.InheritedKeysOf(volume.GetInode(number).Encryption));
        foreach (byte[] key in fingerprints.Of(caller.Clients!).KeysGrantedBy(keyring))
        {
            body.Bytes(key);
        }
        return Errno.Ok;
    }

    /// <summary>Touches no lease and recalls nothing, so a path may lack a holder's last renames.</summary>
    public Errno Find(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        ReadOnlySpan<byte> fingerprint = reader.Bytes(KeyringLayout.FingerprintBytes);
        int index = reader.U16();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        KeyringTable table = volume.Keyrings;
        List<GrantedRoot> found = [];
        for (; index < table.Count && found.Count < GrantedRoots.MaxPerPage; index++)
        {
            if (table[index] is { IsLive: true } record && table.KeyringAt(index) is { IsWellFormed: true } keyring
                && keyring.Find(fingerprint) >= 0 && handles.IsVisible(record.Root.Inode))
            {
                int clients = fingerprints.Of(caller.Clients!).KeysGrantedBy(keyring).Count;
                found.Add(new GrantedRoot(handles.Reaches(record.Root.Inode) ? record.Root : default, "", clients));
            }
        }
        FilePaths paths = new(volume, directories, caller.LimitedClient, caller.Confinement.TopInode,
            found.Select(root => root.Handle.Inode));
        GrantedRoots page = new([.. found.Select(root => root with { Path = paths.PathOf(root.Handle.Inode) ?? "" })],
            index < table.Count ? index : 0, KeyringScan.IsComplete(volume));
        page.Write(ref body);
        return Errno.Ok;
    }
}
