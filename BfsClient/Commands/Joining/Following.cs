using BfsClient.Commands.Members;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;
using BfsCore.Storage;

namespace BfsClient.Commands.Joining;

/// <summary>
/// Moves a client's directory to the cluster that continues its drive, and has kept its key. The old files go to a
/// subdirectory, from which an interrupted run continues.
/// </summary>
/// <param name="earlier">The cluster that the directory has.</param>
internal sealed class Following(ClusterDirectory directory, ClusterConfig earlier, ClusterConfig successor)
{
    private const string ClientKeys = "client-*.key";

    private readonly ClusterDirectory _aside = new(Path.Combine(directory.Path, $"earlier-{earlier.Identity()}"[..16]));

    public void Run()
    {
        bool isSetAside = File.Exists(_aside.ClusterFile);
        (string Path, ClientId Id)[] kept = KeptIn(isSetAside ? _aside : directory);
        RequireOnlyClient(kept);
        if (!isSetAside)
        {
            SetAside();
        }
        ChangeFile.ForgetNumbers(directory);
        var installation = new Installation(directory);
        Array.ForEach(Directory.GetFiles(directory.Keys, ClientKeys), File.Delete);
        foreach ((string path, ClientId id) in KeptIn(_aside))
        {
            installation.PutKey(path, directory.ClientKey(id));
        }
        if (Directory.Exists(directory.Members))
        {
            Directory.Move(directory.Members, $"{_aside.Members}{(Directory.Exists(_aside.Members) ? "-2" : "")}");
        }
        DurableFile.SyncDirectory(directory.Path);
        ClusterFile.Write(directory.ClusterFile, successor.Founding);
        installation.PutCluster(successor);
        Output.Say($"this machine has left the earlier cluster, whose files are now in {_aside.Path}");
        installation.Finish(kept[0].Id.Value);
    }

    private (string Path, ClientId Id)[] KeptIn(ClusterDirectory source)
    {
        List<(string, ClientId)> kept = [];
        foreach (string path in Directory.Exists(source.Keys) ? Directory.GetFiles(source.Keys, ClientKeys) : [])
        {
            if (PendingKeys.TryReadPublic(path) is { } key
                && MemberLookup.PrincipalOf(successor, key) is >= Limits.FirstClientId and int principal)
            {
                kept.Add((path, new ClientId(principal)));
            }
        }
        return [.. kept.OrderBy(one => one.Item2.Value)];
    }

    private void RequireOnlyClient((string Path, ClientId Id)[] kept)
    {
        if (kept is not [var first, ..])
        {
            throw new CommandException($"the new cluster has not kept any client whose key is in {directory.Keys}: ask "
                + "for an invitation, and join with another --cluster");
        }
        if (RunningRelay.All(directory, earlier) is [var relay, ..])
        {
            throw new CommandException($"the earlier drive is in use: run \"bfs unmount {relay.MountPoint}\". If its "
                + $"replicas are gone, add --lazy, and give up its unsent changes with: kill -9 {relay.Pid}");
        }
        if (earlier.Replicas.Any(replica => ClusterFounder.StateOf(directory, replica.Id) is not null))
        {
            throw new CommandException($"{directory.Path} has a replica of the earlier cluster, and stays as it is. To "
                + $"mount the new drive here, copy {first.Path} to the new cluster's directory, as keys/"
                + Path.GetFileName(directory.ClientKey(first.Id)));
        }
    }

    /// <summary>The cluster file is last, and says that the copy is complete.</summary>
    private void SetAside()
    {
        ClusterFounder.MakePrivate(_aside.Path);
        foreach (string path in Directory.GetFiles(directory.Keys, ClientKeys))
        {
            new Installation(_aside).PutKey(path, Path.Combine(_aside.Keys, Path.GetFileName(path)));
        }
        DurableFile.Replace(_aside.ClusterFile, File.ReadAllBytes(directory.ClusterFile));
        DurableFile.SyncDirectory(directory.Path);
    }
}
