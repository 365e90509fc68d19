using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Asks the replicas where the directories of a late change are now. The cache may have forgotten them, and other
/// machines may have moved them. Paths begin at the drive's root, or at the directory that the client is confined to.
/// </summary>
/// <param name="rpc">Below the <see cref="DurableInvoker"/>.</param>
/// <param name="self">Used where the author of the change may not search or list a directory.</param>
internal sealed class PathFinder(IRpcInvoker rpc, Credentials self)
{
    /// <summary>The most components that a path of PATH_MAX bytes can have.</summary>
    private const int MaxDepth = 2048;

    // By directory, the step that last led to it. Checking that costs one request; finding it costs a listing.
    private readonly Dictionary<FileHandle, PathStep> _stepsTo = [];
    private readonly byte[] _operation = new byte[Limits.MaxOperationBytes];
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];
    private int _bodyBytes;

    private WireReader Body => new(_body.AsSpan(0, _bodyBytes));

    public void Forget() => _stepsTo.Clear();

    /// <summary>Corrects a path. A directory that is gone or cannot be found keeps its known place.</summary>
    /// <param name="known">The path as the cache had it. Like the result, it begins with the last component.</param>
    public async ValueTask<PathStep[]> CompleteAsync(Credentials author, PathStep[] known)
    {
        List<PathStep> steps = [known[0]];
        while (steps.Count < MaxDepth)
        {
            FileHandle directory = steps[^1].Directory;
            PathStep? above = known.SkipWhile(step => step.Directory != directory).ElementAtOrDefault(1);
            PathStep? guess = _stepsTo.GetValueOrDefault(directory) ?? above;
            Found? found = await FindAsync(author, directory, guess) ?? await FindAsync(self, directory, guess);
            if (found is not null)
            {
                steps[^1] = steps[^1] with { Mark = found.Mark };
                above = found.Step;
            }
            else if (above is null && directory != known[^1].Directory)
            {
                above = known[^1] with { Name = [] };
            }
            if (above is null || steps.Exists(step => step.Directory == above.Directory))
            {
                break;
            }
            _stepsTo[directory] = above;
            steps.Add(above);
        }
        return [.. steps];
    }

    private async ValueTask<Found?> FindAsync(Credentials cred, FileHandle directory, PathStep? guess)
    {
        if (guess is { Name.Length: > 0 } && await LookUpAsync(cred, guess.Directory, guess.Name) is { } named
            && named.Handle == directory)
        {
            return new Found(named.Encryption, guess);
        }
        // To a confined client, a removed directory is its own parent.
        if (await LookUpAsync(cred, directory, [.. ".."u8]) is not { Nlink: > 0 } parent)
        {
            return null;
        }
        return parent.Handle == directory ? new Found(parent.Encryption, Step: null)
            : await SearchAsync(cred, parent, directory);
    }

    private async ValueTask<Found?> SearchAsync(Credentials cred, FileAttributes parent, FileHandle directory)
    {
        ulong cookie = 0;
        while (cookie != FileLimits.EndCookie && await ListAsync(cred, parent.Handle, cookie) && _bodyBytes > 0)
        {
            for (WireReader reader = Body; reader.Ok && reader.Remaining > 0;)
            {
                cookie = reader.U64();
                FileAttributes entry = reader.Attributes();
                ReadOnlySpan<byte> name = reader.Name();
                if (entry.Handle == directory)
                {
                    return new Found(entry.Encryption, new PathStep(parent.Handle, parent.Encryption, name.ToArray()));
                }
            }
        }
        return null;
    }

    private async ValueTask<FileAttributes?> LookUpAsync(Credentials cred, FileHandle directory, byte[] name)
    {
        WireWriter writer = Begin(FileOp.Lookup, cred, directory);
        writer.Name(name);
        return await AskAsync(writer.Length) ? Body.Attributes() : null;
    }

    private ValueTask<bool> ListAsync(Credentials cred, FileHandle directory, ulong cookie)
    {
        WireWriter writer = Begin(FileOp.Readdir, cred, directory);
        writer.U64(cookie);
        writer.U32(FileLimits.MaxTransferBytes);
        return AskAsync(writer.Length);
    }

    private WireWriter Begin(FileOp op, Credentials cred, FileHandle directory)
    {
        WireWriter writer = new(_operation);
        cred.Write(ref writer, op);
        writer.Handle(directory);
        return writer;
    }

    private async ValueTask<bool> AskAsync(int bytes)
    {
        InvokeResult result =
            await rpc.InvokeAsync(_operation.AsMemory(0, bytes), readOnly: true, _body, call: null, Delivery.Priority);
        _bodyBytes = result.BodyBytes;
        return result.Status == Errno.Ok;
    }

    /// <param name="Mark">The directory's encryption mark.</param>
    /// <param name="Step">Its parent and name; null if it is the root for this client.</param>
    private sealed record Found(EncryptionMark Mark, PathStep? Step);
}
