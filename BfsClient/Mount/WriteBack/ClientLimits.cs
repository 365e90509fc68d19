using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Finds the mutations whose result may depend on the client's limits
/// (docs/internals/file-protocol.md, "Limited clients"). These are not predicted, as their result also depends on the
/// replicas' protocol version.
/// </summary>
internal static class ClientLimits
{
    /// <param name="file">A file or directory that the mutation names.</param>
    public static bool MayDecide(ClientInfo client, Mutation mutation, in FileAttributes file)
    {
        bool isDirectory = (file.Mode & ModeBits.TypeMask) == ModeBits.Directory;
        if (!isDirectory && (file.Mode & (ModeBits.SetUid | ModeBits.SetGid)) != 0)
        {
            return client.IsLimited || !client.MayActAs(file.Uid);
        }
        bool needsForeignGroup = file.Uid != mutation.Credentials.Uid && mutation.Credentials.IsInGroup(file.Gid)
            && !client.MayUseGroup(file.Gid);
        return needsForeignGroup || (client.IsLimited && mutation switch
        {
            CreateMutation created => (created.Mode & ModeBits.SetGid) != 0
                || ((file.Mode & ModeBits.SetGid) == 0 && !client.MayUseGroup(mutation.Credentials.Gid)),
            LinkMutation => !isDirectory && !client.MayActAs(file.Uid),
            SetAttrMutation { Attributes: var what } =>
                ((what.Mask & SetAttrMask.Gid) != 0 && !client.MayUseGroup(what.Gid))
                    || ((what.Mask & SetAttrMask.Mode) != 0 && (what.Mode & ModeBits.SetGid) != 0),
            _ => false,
        });
    }
}
